//go:build integration

package node

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// BenchmarkSample is the cost of what a node looks at once a second, with
// 100,000 connections of which each hundredth has a queue. The connections are
// columns without sockets.
func BenchmarkSample(b *testing.B) {
	n := benchNode(b)
	taker := n.figures
	v := make([]int64, len(taker.Fields()))
	before := taker.Now(b.Context(), false)
	b.ReportAllocs()
	for b.Loop() {
		s := taker.Now(b.Context(), false)
		taker.Row(s, before, v)
		before = s
	}
}

func benchNode(b *testing.B) *Node {
	cfg := config.Default(func(string) string { return "" })
	cfg.Listen, cfg.Private, cfg.Loops, cfg.Auth = []string{"127.0.0.1:0"}, "127.0.0.1:0", 2, nodeconfig.AuthNone
	cfg.AdminSocket, cfg.StateDir = filepath.Join(b.TempDir(), "s"), b.TempDir()
	cfg.Keeper.Addresses, cfg.Knobs = []string{nodeconfig.KeeperOff}, map[string]string{"drain.window": "0s", "recorder.on": "off"}
	n, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	n.loops.Slots = 50_001
	if err := n.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := n.Stop(b.Context()); err != nil {
			b.Error(err)
		}
	})
	for _, w := range n.loops.All {
		for slot := range uint32(50_000) {
			if slot%100 == 99 {
				w.Table.Columns().Queued[slot] = 3
			}
		}
		w.Table.Columns().Used.Store(50_001)
	}
	return n
}
