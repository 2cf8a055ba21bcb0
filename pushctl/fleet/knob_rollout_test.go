package fleet

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

func TestUntriedRolloutIsStartedAgain(t *testing.T) {
	f := func(why string, aborts, wantStarts int32, wantCode int, flags ...string) {
		t.Helper()
		var starts atomic.Int32
		mux := http.NewServeMux()
		mux.HandleFunc("GET /v1/knobs", func(w http.ResponseWriter, _ *http.Request) {
			apptest.Answer(w, []keeperapi.KnobInfo{{Decl: keeperapi.Decl{Name: "conns.max"}}})
		})
		mux.HandleFunc("GET /v1/nodes", func(w http.ResponseWriter, _ *http.Request) {
			apptest.Answer(w, []keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "gw-1"}}})
		})
		mux.HandleFunc("POST /v1/rollouts", func(w http.ResponseWriter, _ *http.Request) {
			apptest.Answer(w, keeperapi.Answer{Result: keeperapi.Result{Rollout: fmt.Sprint("ro", starts.Add(1))}})
		})
		mux.HandleFunc("GET /v1/rollouts/{id}", func(w http.ResponseWriter, request *http.Request) {
			r := keeperapi.Rollout{ID: request.PathValue("id"), Phase: keeperapi.PhaseDone, Steps: []string{"1", "all"}, Of: 3}
			if r.ID <= fmt.Sprint("ro", aborts) {
				r.Phase, r.EndWhy = keeperapi.PhaseAborted, why
			}
			apptest.Answer(w, keeperapi.RolloutInfo{Rollout: r})
		})
		s := httptest.NewServer(mux)
		defer s.Close()
		var out strings.Builder
		e := app.Blank()
		e.Out, e.Err = &out, &out
		code := app.Run(append([]string{"knob", "set", "conns.max", "5", "--plan", "1,all", "--keeper", s.Listener.Addr().String()}, flags...), e, Knob)
		if code != wantCode || starts.Load() != wantStarts {
			t.Errorf("exit %d after %d starts, want %d after %d: %s", code, starts.Load(), wantCode, wantStarts, &out)
		}
	}
	f(keeperapi.WhyUntried, 1, 2, app.ExitFine)
	f(keeperapi.WhyUntried, 9, 1+restartsMax, app.ExitFailed)
	f(keeperapi.WhyUntried, 1, 1, app.ExitFailed, "--if-rev", "7")
	f("wrong value", 1, 1, app.ExitFailed)
}
