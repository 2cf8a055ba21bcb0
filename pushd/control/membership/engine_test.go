//go:build integration

package membership

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/engine"
)

func TestEngineShutsDownCleanlyAfterAUserHasTimedOut(t *testing.T) {
	e, err := engine.Open(engine.Config{Node: "a", Listen: "127.0.0.1:0", Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	m := &Member{c: Config{Log: slog.New(slog.NewTextHandler(&log, nil)), Leaving: func() (_, _ bool) { return false, false }}}
	m.open.Store(e)
	m.ends = append(m.ends, func(ctx context.Context) { <-ctx.Done() })
	m.closeEngine()
	if log.Len() > 0 {
		t.Error(log.String())
	}
}
