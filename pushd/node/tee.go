package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
)

// mirror is the node's tap as its API serves it.
type mirror struct{ *tap.Tap }

func newTap(v pushdapi.Version, knobs tap.Knobs, clock *reactor.Clock, loops int, log *slog.Logger) *tap.Tap {
	build := v.Version
	if v.Commit != "" {
		build += " " + v.Commit
	}
	return tap.New(tap.Config{Knobs: knobs, Clock: clock.Now, Wall: clock.Wall, Loops: loops,
		Node: v.Node, Build: build, Log: log})
}

// Mirror implements admin.Tap.
func (m mirror) Mirror(ctx context.Context, t admin.Tee, w admin.Sink) error {
	return m.Run(ctx, tap.Options{Sample: t.Sample, Redact: t.Redact, ID: t.ID, To: t.To}, w)
}

// Stop implements admin.Tap.
func (m mirror) Stop(id, who string) error { return m.StopFor(id, who) }

// Patience implements admin.Tap.
func (m mirror) Patience() time.Duration { return m.Knobs.Stall.Get() }
