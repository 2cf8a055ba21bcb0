package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// stalledReader is a client that calls wait instead of taking its response.
type stalledReader struct {
	http.ResponseWriter
	wait func()
}

func (s stalledReader) Write(b []byte) (int, error) {
	s.wait()
	return len(b), nil
}

// stalledRecorder calls wait in a query.
type stalledRecorder struct {
	fakeRecorder
	wait func()
}

func (s *stalledRecorder) Bundles() ([]pushdapi.RecBundle, error) {
	s.wait()
	return nil, nil
}

func TestDiagnosticsGetPastSlowRequests(t *testing.T) {
	f := func(method, path, body string, diagnostics ...string) {
		t.Helper()
		b, entered, release := newBench(t), make(chan struct{}), make(chan struct{})
		var running sync.WaitGroup
		defer running.Wait()
		defer close(release)
		wait := func() {
			select {
			case entered <- struct{}{}:
			case <-release:
			}
			<-release
		}
		b.c.Recorder = &stalledRecorder{wait: wait}
		b.c.Wipe = func(context.Context) (pushdapi.Wiped, error) {
			wait()
			return pushdapi.Wiped{}, nil
		}
		b.c.Restart = func(context.Context, string, bool) error {
			wait()
			return nil
		}
		mux := http.NewServeMux()
		b.Register(mux)
		for range b.limits.Concurrency.Get() {
			running.Go(func() {
				mux.ServeHTTP(stalledReader{httptest.NewRecorder(), wait}, httptest.NewRequest(method, path, strings.NewReader(body)))
			})
			<-entered
		}
		b.refused(t, method, path, body, 503, "busy")
		for _, query := range append(diagnostics, "/v1/stats", "/metrics", "/healthz", "/readyz") {
			status, _, text := b.ask(t, "GET", query, "")
			if status != http.StatusOK {
				t.Errorf("%s during %s: %d %s", query, path, status, text)
			}
		}
	}
	f("POST", "/v1/store/wipe", `{}`, "/v1/top", "/debug/pprof/heap")
	f("POST", "/v1/restart", `{}`, "/v1/top", "/debug/pprof/heap")
	f("GET", "/v1/rec?from=0&to=1", "", "/v1/top")
	f("GET", "/debug/pprof/heap", "", "/v1/top")
	f("GET", "/v1/rec/bundles", "")
}
