package status

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// run runs pushctl with the given clock. The arguments must name the nodes or keepers.
func run(t *testing.T, now func() time.Time, args ...string) (out, errs string, exit int) {
	var stdout, stderr strings.Builder
	e, home := app.Blank(), t.TempDir()
	e.Out, e.Err, e.Now = &stdout, &stderr, now
	e.Getenv = func(name string) string { return map[string]string{"HOME": home}[name] }
	exit = app.Run(append([]string{"--timeout", "1m"}, args...), e, Status, Timeline)
	return stdout.String(), stderr.String(), exit
}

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

// fakeNode serves a history by a clock that is ahead. Without events it is a node of release 0.2.0.
func fakeNode(t *testing.T, name string, now time.Time, events ...timeline.Event) string {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/stats", func(w http.ResponseWriter, _ *http.Request) { apptest.Answer(w, pushdapi.Stats{Node: name, At: now}) })
	if events != nil {
		mux.HandleFunc("/v1/timeline", func(w http.ResponseWriter, _ *http.Request) {
			apptest.Answer(w, timeline.History{Now: now, From: now.Add(-3 * time.Hour), Events: events})
		})
	}
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL
}

func TestTimelineFiltersAndGaps(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 28, 14, 10, 0, 0, time.Local)
	clock, ahead := func() time.Time { return now }, now.Add(2*time.Minute)
	down := func(at time.Time) timeline.Event {
		return timeline.Event{At: at.Add(-20 * time.Minute), Kind: timeline.KindLink, Text: "the link to gw-3 is down", Shared: true}
	}
	one := fakeNode(t, "gw-1", now, timeline.Event{At: now.Add(-2 * time.Hour), Kind: timeline.KindDrain, Text: "drain started", By: "token ops"}, down(now))
	ten := fakeNode(t, "gw-10", ahead, down(ahead), timeline.Event{At: ahead.Add(-time.Minute), Kind: timeline.KindUpgrade, Text: "upgraded"})
	old := fakeNode(t, "gw-old", now)

	f := func(flags string, want ...string) {
		t.Helper()
		out, errs, exit := run(t, clock, append([]string{"timeline", "--node", one, "--node", ten, "-o", "json"}, strings.Fields(flags)...)...)
		var r timeline.Report
		var got []string
		err := json.Unmarshal([]byte(out), &r)
		for _, e := range r.Events {
			got = append(got, e.Kind)
		}
		if err != nil || exit != app.ExitFine || !slices.Equal(got, want) {
			t.Errorf("%s: exit %d, %v %s", flags, exit, got, errs)
		}
	}
	f("", "drain", "link", "upgrade")
	f("--since 1h", "link", "upgrade")
	f("--since 13:00 --until 14:00", "link")
	f("--around 12:14", "drain")
	f("--kind drain,upgrade", "drain", "upgrade")
	f("--about gw-1", "drain", "link")
	f("--about gw-3", "link")
	f("--by ops", "drain")
	f("-n 1", "upgrade")

	for _, flags := range []string{"--kind links", "--since soon", "--since 1h --until 2h", "--around 14:00 --since 1h", "-n -1"} {
		if _, errs, exit := run(t, clock, append([]string{"timeline", "--node", one}, strings.Fields(flags)...)...); exit != app.ExitUsage {
			t.Errorf("%s: exit %d: %s", flags, exit, errs)
		}
	}

	const screen = `12:10:00  gw-1     drain started (by token ops)
13:50:00  gw-1 +1  the link to gw-3 is down
14:09:00  gw-10    upgraded

NOT SEEN  gw-old: this release keeps no timeline; see pushctl rec show and the
          log
Times use this machine's clock, corrected for the clock offset of gw-10 (2m00s
ahead).
History goes back to 11:10:00.
`
	if out, errs, exit := run(t, clock, "timeline", "--node", one, "--node", ten, "--node", old); out != screen || exit != app.ExitPartial {
		t.Errorf("exit %d:\n%s%s", exit, out, errs)
	}
	if out, errs, exit := run(t, clock, "timeline", "--node", one, "--node", old, "-o", "ndjson"); strings.Count(out, "\n") != 2 || !strings.Contains(errs, "gw-old") || exit != app.ExitPartial {
		t.Errorf("exit %d:\n%s%s", exit, out, errs)
	}
	if out, _, exit := run(t, clock, "timeline", "--node", old); exit != app.ExitFailed {
		t.Errorf("exit %d:\n%s", exit, out)
	}
}

func TestTimelineReadsTheAuditLogOfAnOlderKeeper(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 28, 14, 10, 0, 0, time.Local)
	ago := func(d time.Duration) keeperapi.Time { return keeperapi.TimeOf(now.Add(-d)) }
	keeper := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		doc, ok := map[string]any{
			"/v1/status":  keeperapi.Status{ID: "k1", LeaderID: "k1", NowMS: ago(0), Members: []keeperapi.Member{{ID: "k1"}, {ID: "k2"}}},
			"/v1/nodes":   []keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "gw-dead"}, DeadForMS: 1}},
			"/v1/limits":  keeperapi.Limits{Audit: 1},
			"/v1/audit":   []keeperapi.Audit{{At: ago(time.Hour), Who: "maria", What: "add token ci for read"}},
			"/v1/stopped": []keeperapi.StoppedNode{{ID: "gw-stopped", At: ago(time.Minute)}, {ID: "gw-earlier", At: ago(5 * time.Hour)}},
		}[r.URL.Path]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			doc = keeperapi.Error{Code: keeperapi.CodeNotFound, Message: "no such route"}
		}
		_ = json.NewEncoder(w).Encode(doc)
	}))
	defer keeper.Close()
	out, errs, exit := run(t, func() time.Time { return now }, "timeline", "--keeper", keeper.URL, "--since", "2h", "--kind", "token")
	for _, want := range []string{"13:10:00  keepers  add token ci for read (by maria)", "k1: this release keeps no timeline", "k2: this keeper did not respond",
		"gw-dead: the keepers have lost contact with the node", "gw-stopped: stopped", "History goes back to 13:10:00."} {
		if !strings.Contains(out, want) || strings.Contains(out, "gw-earlier") || exit != app.ExitPartial {
			t.Fatalf("exit %d; want %q in\n%s%s", exit, want, out, errs)
		}
	}
}
