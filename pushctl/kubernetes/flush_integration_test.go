//go:build integration

package kubernetes

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestFlushOutlastsAnOutageOfTheBackEnd(t *testing.T) {
	t.Parallel()
	var back, arrived atomic.Bool
	backEnd := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); !back.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if strings.Contains(string(body), "last words") {
			arrived.Store(true)
		}
	}))
	t.Cleanup(backEnd.Close)
	dir := t.TempDir()
	write(t, dir, "secret", "whsec_"+strings.Repeat("A", 32))
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Events.URL, c.Events.SecretFile = backEnd.URL, filepath.Join(dir, "secret")
	})

	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	eventually(t, func(ctx context.Context) error { return c.Up(ctx, "last words") })
	leave()
	running.Wait()

	if flushEvents(t.Context(), n.API, time.Second) == nil {
		t.Fatal("the node may stop although its back end lacks a message")
	}
	back.Store(true)
	if err := flushEvents(t.Context(), n.API, 2*time.Minute); err != nil || !arrived.Load() {
		t.Errorf("the message has arrived: %t; %v", arrived.Load(), err)
	}
}
