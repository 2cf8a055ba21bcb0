package status

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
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

NOT SEEN  gw-old: 404 Not Found: 404 page not found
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

func TestTimelineReadsTheAuditLogAndNamesWhatIsMissing(t *testing.T) {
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
	for _, want := range []string{"13:10:00  keepers  add token ci for read (by maria)", "k1: no such route", "k2: this keeper did not respond",
		"gw-dead: the keepers have lost contact with the node", "gw-stopped: stopped", "History goes back to 13:10:00."} {
		if !strings.Contains(out, want) || strings.Contains(out, "gw-earlier") || exit != app.ExitPartial {
			t.Fatalf("exit %d; want %q in\n%s%s", exit, want, out, errs)
		}
	}
}
