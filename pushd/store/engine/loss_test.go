//go:build integration

package engine_test

import (
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestLossOfARunningStoreIsRecorded(t *testing.T) {
	t.Parallel()
	f := func(name string, wantLoss bool, damage func(dir string)) {
		t.Helper()
		dir := t.TempDir()
		// With Resumed, the start verifies nothing. The restart only empties the server's cache.
		cfg := engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Max: 1 << 30, Sync: time.Second, Resumed: true}}
		e := open(t, cfg)
		fill(t, e, 1, 16<<20)
		end(t, e)
		damage(dir)
		e = open(t, cfg)
		js, _ := jetstream.New(conn(t, e.Store))
		s, err := js.Stream(t.Context(), "S")
		if err != nil {
			t.Fatal(err)
		}
		_, _ = s.GetMsg(t.Context(), 1001) // loads the block
		e.Scrub()
		info, err := s.Info(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if before := engine.Losses(info).Lost().Before; (before > info.State.LastSeq) != wantLoss || (e.Damage() != nil) != wantLoss {
			t.Errorf("%s: lost before %d of %d; damage %v", name, before, info.State.LastSeq, e.Damage())
		}
	}
	f("intact", false, func(string) {})
	f("wrong checksum", true, func(dir string) { flipBit(t, dir) })
	f("cut off by the server", true, func(dir string) {
		path, b := block(dir)
		clear(b[len(b)/2:][:100])
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	})
}
