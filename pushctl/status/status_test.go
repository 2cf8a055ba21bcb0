package status

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

func TestNodesAreStillAskedWhenTheKeepersAreDown(t *testing.T) {
	const size = 100
	var down atomic.Bool
	nodes := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		apptest.Answer(w, pushdapi.Stats{At: time.Now(), State: "serving", Checked: true, Connections: pushdapi.Connections{Total: 1},
			Follow: pushdapi.Follow{Mode: pushdapi.FollowKeepers, Connected: !down.Load()}})
	}))
	defer nodes.Close()
	keeper := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case down.Load():
			panic(http.ErrAbortHandler)
		case r.URL.Path == "/v1/status":
			apptest.Answer(w, keeperapi.Status{ID: "k1", LeaderID: "k1", NowMS: keeperapi.TimeOf(time.Now())})
		default:
			var all []keeperapi.NodeInfo
			for i := range size {
				all = append(all, keeperapi.NodeInfo{Node: keeperapi.Node{ID: fmt.Sprint("gw-", i), Address: nodes.URL}})
			}
			apptest.Answer(w, all)
		}
	}))
	defer keeper.Close()
	home := t.TempDir()
	status := func(timeout string) (r health.Report, exit int) {
		return runStatus(t, home, "--keeper", keeper.Listener.Addr().String(), "--timeout", timeout)
	}
	if r, exit := status("1m"); exit != app.ExitFine || r.Nodes != size || r.Connections != size {
		t.Fatalf("exit %d: %+v", exit, r)
	}
	down.Store(true)
	r, exit := status("300ms") // which a busy machine may not meet for every node
	unreachable := false
	for _, p := range r.Problems {
		unreachable = unreachable || p.Code == "keepers_unreachable"
	}
	if exit != app.ExitFailed || r.Nodes != size || !unreachable || !strings.Contains(strings.Join(r.Unseen, "\n"), "nodes that joined after") {
		t.Errorf("exit %d: %+v", exit, r)
	}
}

// runStatus runs pushctl status with a home directory of its own.
func runStatus(t testing.TB, home string, args ...string) (r health.Report, exit int) {
	t.Helper()
	var out, errs strings.Builder
	e := app.Blank()
	e.Out, e.Err, e.Now = &out, &errs, time.Now
	e.Getenv = func(name string) string { return map[string]string{"HOME": home}[name] }
	exit = app.Run(append([]string{"status", "-o", "json"}, args...), e, Status)
	if err := json.Unmarshal([]byte(out.String()), &r); err != nil {
		t.Fatal(err, errs.String())
	}
	return r, exit
}

func TestNodeBetweenTwoProcessesIsNotDown(t *testing.T) {
	f := func(hangUps int64, wantExit int) {
		t.Helper()
		var requests atomic.Int64
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) <= hangUps {
				panic(http.ErrAbortHandler)
			}
			apptest.Answer(w, pushdapi.Stats{Node: "gw-1", At: time.Now(), State: "starting", Checked: true})
		}))
		defer node.Close()
		if r, exit := runStatus(t, t.TempDir(), "--node", node.URL, "--timeout", "1m"); exit != wantExit {
			t.Errorf("exit %d after %d hang-ups: %+v", exit, hangUps, r)
		}
	}
	f(1, app.ExitPartial) // it responds, but is still starting
	f(1000, app.ExitFailed)
}
