//go:build integration

package tee

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment/capacity"
)

// The limit is production's conns.max, so the result does not depend on the speed of the machine.
func TestCapacityOfALiveNode(t *testing.T) {
	production := testnode.Start(t, func(c *testnode.Config) {
		c.Knobs = map[string]string{"conns.max": "3", "dedup.entries_max": "4096", "websocket.deflate": "on", "drain.window": "0s"}
	})
	shadow := testnode.Start(t, func(c *testnode.Config) {
		c.NodeName, c.Shadow = "lab", true
		c.Loops = 1 // so that the last copy is the one that is refused
		c.Knobs = map[string]string{"drain.window": "0s"}
	})
	client, err := http.Get("http://" + production.Client() + "/connect?user=ann")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer client.Body.Close()
	defer stop()
	traffic.Go(func() { _, _ = io.Copy(io.Discard, client.Body) })
	traffic.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			_, _ = production.API.Send(ctx, pushdapi.Send{User: "ann", Data: []byte("1")})
		}
	})
	plot := filepath.Join(t.TempDir(), "plot.html")
	out, errs, code := obeyed(t, map[string]string{"HOME": t.TempDir()}, "tee", "capacity", "--from", production.API.Addr(), "--to", shadow.API.Addr(),
		"--sample", "100%", "--start", "3x", "--max", "4x", "--step", "100ms", "--goal", "latency.p99 < 1h", "--no-probe", "--report", plot, "-o", "json")
	var r capacity.Report
	err = json.Unmarshal([]byte(out), &r)
	if err != nil || code != app.ExitFine || r.Holds != 3 || r.Misses != 4 || r.Limit != capacity.LimitConnections {
		t.Fatalf("exit %d, %v:\n%s%s", code, err, out, errs)
	}
	if notes := strings.Join(r.Notes, "\n"); len(r.Differing) != 1 || !strings.Contains(notes, " instead of 4096") || !strings.Contains(notes, "--redact off") {
		t.Errorf("want notes on the differing knob and on redacted payloads, got:\n%s", notes)
	}
	if r.Check == nil || r.Check.Load != 1 || !strings.Contains(errs, "comparing with production at 1x") {
		t.Errorf("check %+v, progress %q", r.Check, errs)
	}
	page, _ := os.ReadFile(plot)
	if !strings.Contains(string(page), "lab holds 3 to 4 times") || !strings.Contains(errs, "step 1 at 3x") {
		t.Errorf("progress %q, page %.2000s", errs, page)
	}
}
