package fleet

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// upgradingFleet is a keeper whose only node is away for the first attempts of a change, but not for its dry run.
type upgradingFleet struct {
	mu       sync.Mutex
	refusals int // that are still to come
	changes  int
}

func (u *upgradingFleet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var ask keeperapi.Ask
	_ = json.NewDecoder(r.Body).Decode(&ask) // reads have no body
	switch {
	case r.URL.Path == "/v1/knobs" && u.refusals == 0:
		apptest.Answer(w, []keeperapi.KnobInfo{{Decl: keeperapi.Decl{Name: "conns.max"}}})
	case r.Method == http.MethodGet:
		apptest.Answer(w, []string{})
	case r.URL.Path == "/v1/config/documents" || ask.DryRun:
		apptest.Answer(w, struct{}{})
	case u.refusals > 0:
		u.refusals--
		w.WriteHeader(http.StatusNotFound)
		apptest.Answer(w, keeperapi.Error{Code: keeperapi.CodeUnknownKnob, Message: "no node has connected yet"})
	default:
		u.changes++
		apptest.Answer(w, struct{}{})
	}
}

func TestChangesWaitForTheOnlyNode(t *testing.T) {
	settings := filepath.Join(t.TempDir(), "settings.toml")
	if err := os.WriteFile(settings, []byte("presence.groups = ['a']"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{
		"domain add push.example.com --no-wait",
		"domain remove push.example.com",
		"config set settings FILE --no-wait",
		"config unset settings --no-wait",
		"config rollback settings r1 --no-wait",
		"knob set conns.max 5",
		"knob rollback r1 conns.max",
		"knob freeze conns.max --why sale",
	} {
		t.Run(command, func(t *testing.T) {
			fleet := &upgradingFleet{refusals: 2}
			server := httptest.NewServer(fleet)
			var out strings.Builder
			e := app.Blank()
			e.Out, e.Err = &out, &out
			args := append(strings.Fields(command), "--keeper", server.Listener.Addr().String())
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "FILE", settings)
			}
			code := app.Run(args, e, Knob, Config, Domain)
			server.Close()
			if code != app.ExitFine || fleet.changes != 1 || strings.Count(out.String(), "waiting for the first node") != 1 {
				t.Errorf("exit %d, %d changes: %s", code, fleet.changes, &out)
			}
		})
	}
}

func TestAStoppedNodeIsNotCalledAStoppedKeeper(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { apptest.Answer(w, []string{}) }))
	defer server.Close()
	var out strings.Builder
	e := app.Blank()
	e.Out, e.Err = &out, &out
	code := app.Run([]string{"knob", "set", "conns.max", "5", "--keeper", server.Listener.Addr().String(), "--node", "/nonexistent/admin.sock"}, e, Knob)
	if code == app.ExitFine || !strings.Contains(out.String(), "no node answers at this address") || strings.Contains(out.String(), "keeper") {
		t.Errorf("exit %d: %s", code, &out)
	}
}
