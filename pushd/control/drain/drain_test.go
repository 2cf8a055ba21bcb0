package drain

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
)

func TestDrainNeedsAServingNodeAndEndsItsReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		life := lifecycle.New(false)
		d := New(Config{Life: life, Clients: func() int64 { return 5 }, Prepare: func(ctx context.Context) { <-ctx.Done() },
			Note: func(timeline.Event) {}, Log: slog.New(slog.DiscardHandler)})
		f := func(connections int64, refusal string, want lifecycle.Phase) {
			t.Helper()
			_, err := d.Drain("test", pushdapi.DrainOrder{Connections: connections})
			defer d.Stop()
			if !strings.Contains(fmt.Sprint(err), refusal) || d.Phase() != want || (d.Ready() == nil) != (want == lifecycle.Serving) {
				t.Errorf("%d connections: error %v, phase %s, ready %v", connections, err, d.Phase(), d.Ready())
			}
		}
		f(0, "the node is starting", lifecycle.Starting)
		life.Enter(lifecycle.Serving)
		f(0, "<nil>", lifecycle.Draining)
		f(2, "<nil>", lifecycle.Serving)
		life.TryLock()
		f(0, "an upgrade is in progress", lifecycle.Serving)
	})
}

func TestDrainSlowsDownWhileLoginsWaitElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		life := lifecycle.New(false)
		life.Enter(lifecycle.Serving)
		var wait atomic.Int64
		d := New(Config{Life: life, Clients: func() int64 { return 5 }, Prepare: func(ctx context.Context) { <-ctx.Done() },
			LoginWait: func(context.Context) time.Duration { return time.Duration(wait.Load()) },
			Note:      func(timeline.Event) {}, Log: slog.New(slog.DiscardHandler)})
		if _, err := d.Drain("test", pushdapi.DrainOrder{Rate: 500}); err != nil {
			t.Fatal(err)
		}
		defer d.Stop()
		f := func(elsewhere time.Duration, want float64) {
			t.Helper()
			wait.Store(int64(elsewhere))
			time.Sleep(time.Second)
			if got := d.Draining().Rate; got != want {
				t.Errorf("logins wait for %v, and the rate is %g", elsewhere, got)
			}
		}
		f(200*time.Millisecond, 500)
		f(3*time.Second, 50)
		f(0, 500)
	})
}
