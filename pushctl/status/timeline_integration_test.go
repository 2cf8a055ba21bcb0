//go:build integration

package status

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// eventually repeats a check until it returns "", and otherwise fails with its last result.
func eventually(t *testing.T, check func() string) {
	t.Helper()
	var failure string
	testwait.For(2*time.Minute).Every(100*time.Millisecond).Until(t, "the check passes", func() bool {
		failure = check()
		return failure == ""
	}, func() string { return failure })
}

func TestTimelineOfAFleet(t *testing.T) {
	t.Parallel()
	keepers, state := testkeeper.Start(t, 3, nil), t.TempDir()
	start := func() *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.StateDir = "gw-1", keepers.Addresses(), state
		})
	}
	n, named := start(), strings.Join(keepers.Addresses(), ",")
	await := func(patterns ...string) { // in this order
		t.Helper()
		want := regexp.MustCompile(`(?s)` + strings.Join(patterns, ".*"))
		eventually(t, func() string {
			out, errs, exit := run(t, time.Now, "timeline", "--keeper", named, "--node", n.AdminSocket(), "-o", "wide", "-n", "0")
			if exit == app.ExitFine && want.MatchString(out) {
				return ""
			}
			return "want " + want.String() + " in\n" + out + errs
		})
	}
	socket := pushdapi.New(n.AdminSocket(), pushdapi.Options{Timeout: time.Minute})
	defer socket.Close()
	_, err1 := socket.Drain(t.Context(), pushdapi.DrainOrder{})
	_, err2 := n.API.Undrain(t.Context())
	_, err3 := socket.SetKnob(t.Context(), "queue.messages_max", pushdapi.KnobSet{Value: "77", Why: "test"})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	n.Stop()
	n = start()
	await(`gw-1 +\[node\] started \S+\n`, `drain started, 0 clients to move \(by user \S+\)`, `drain ended[^\n]*\(by user \S+\)`,
		`set queue.messages_max=77 on this node[^\n]*reason: test \(by user`, `\[node\] stopping`, `\[node\] stopped`, `\[node\] started \S+\n`, "History goes back to")

	client := keepers.Client()
	defer client.Close()
	eventually(t, func() string { // an election may refuse it
		set := keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "tls.handshakes_max", Scope: keeperapi.Fleet, Value: "99"}}, ForMS: 1000}
		if _, err := client.Txn(t.Context(), keeperapi.TxnRequest{Txn: set, Ask: keeperapi.Ask{Why: "trial"}}); err != nil {
			return err.Error()
		}
		return ""
	})
	await(`keepers +\[knob\] set tls.handshakes_max=99[^\n]*reason: trial \(by tester\)`, `tls.handshakes_max=99 expired on fleet`)

	eventually(t, func() string {
		if err := client.Transfer(t.Context(), ""); err != nil {
			return err.Error()
		}
		return ""
	})
	await(`leadership transfer to another keeper requested`)
	await(`now leads the keepers, previously`)
}
