package drain

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timeline"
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
