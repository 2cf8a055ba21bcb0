//go:build integration

package node_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestRetentionIsFleetWide(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	a := fleetMember(t, keepers, "a", 1)
	store(t, a, "ann", "1", "2", "3", "4", "5")
	b := fleetMember(t, keepers, "b", 0, func(c *testnode.Config) { c.Knobs["inbox.messages_max"], c.Knobs["inbox.trim_max"] = "1", "100" })
	limit := func(want int64) {
		t.Helper()
		b.Eventually("the limit is in force", func(s *pushdapi.Stats) bool {
			return s.Inbox != nil && s.Inbox.Ready && s.Inbox.Retention.Messages == want
		})
	}
	refused := func(txn keeperapi.Txn, text string) {
		t.Helper()
		waitFor(t, "a refusal with "+text, func() bool {
			_, err := keepers.Client().Txn(t.Context(), keeperapi.TxnRequest{Txn: txn, Ask: keeperapi.Ask{DryRun: true}})
			return err != nil && strings.Contains(err.Error(), text)
		})
	}
	limit(100)
	lower := fleet("inbox.messages_max", "2")
	refused(lower, "up to 3 of the fleet's 5")
	refused(keeperapi.Txn{Changes: lower.Changes, ForMS: 6000}, "permanently and for all nodes at once")
	refused(keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "inbox.messages_max", Scope: "node=b", Value: "50"}}}, "permanently and for all nodes at once")
	for _, a := range []keeperapi.Assign{{Knob: "inbox.messages_max", Value: "50"}, {Knob: "inbox.age_max", Value: "1h"}, {Knob: "inbox.bytes_max", Value: "1GiB"}} {
		a.Scope = "node=away"
		refused(keeperapi.Txn{Changes: []keeperapi.Assign{a}}, "for the fleet instead of node=away")
	}
	set(t, keepers.Client(), fleet("inbox.trim_max", "3"))
	set(t, keepers.Client(), lower)
	limit(2)
}

func TestSecondFleetOnOneNATSIsRefused(t *testing.T) {
	t.Parallel()
	s := testnode.StartNATS(t)
	on := func(c *testnode.Config) { c.Fleet.NATS = s.URL }
	production := fleetMember(t, testkeeper.Start(t, 1, nil), "gw", 1, on, func(c *testnode.Config) { c.Fleet.Name = "production" })
	wantNoProblem(production)
	wantProblem(t, fleetMember(t, testkeeper.Start(t, 1, nil), "gw", 1, on), pushdapi.ProblemStoreUnavailable, "another fleet (production)", true)
	production.Stop()
	wantNoProblem(fleetMember(t, testkeeper.Start(t, 1, nil), "gw", 1, on, func(c *testnode.Config) { c.Fleet.Name = "production" }))
}

func TestLimitsOfAnExternalNATS(t *testing.T) {
	t.Parallel()
	config := func(password string) string {
		return "max_payload: 4096\nauthorization { user: gw, password: " + password + " }"
	}
	s := testnode.StartNATSWith(t, config("made-up-word"))
	on := func(c *testnode.Config) { c.Fleet.NATS = strings.Replace(s.URL, "//", "//gw:made-up-word@", 1) }
	keepers := testkeeper.Start(t, 1, nil)
	a, b := fleetMember(t, keepers, "a", 1, on), fleetMember(t, keepers, "b", 0, on)
	wantProblem(t, a, pushdapi.ProblemStoreUnavailable, "no JetStream", true)
	wantProblem(t, a, pushdapi.ProblemNATSPayload, "from 4096", true)
	if r, err := a.API.Send(t.Context(), pushdapi.Send{User: "ann", Class: "stored", Data: []byte("1")}); err == nil && r.Stored > 0 || a.Stats().Inbox.Refused != 1 {
		t.Errorf("a stored message: %+v, %v; %+v", r, err, a.Stats().Inbox)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+b.Client()+"/connect?user=ann", nil)
	client, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Body.Close()
	go io.Copy(io.Discard, client.Body) // ends with ctx
	large := func() bool {
		r, err := a.API.Send(t.Context(), pushdapi.Send{User: "ann", Data: []byte(`"` + strings.Repeat("x", 20_000) + `"`)})
		return err == nil && r.Delivered == 1
	}
	waitFor(t, "a message beyond max_payload arrives", large)

	s.Reload(config("other"))
	wantProblem(t, a, pushdapi.ProblemNATSUnreachable, "gw:xxxxx@", true)
	waitFor(t, "the connections are refused repeatedly", func() bool { return s.Refused() > 30 })
	s.Reload(config("made-up-word"))
	waitFor(t, "messages arrive again", large)
}
