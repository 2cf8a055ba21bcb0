//go:build integration

package engine_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestPortableConfigurationAppliesOnlyToAnOlderRelease(t *testing.T) {
	t.Parallel()
	s := newSoleStore(t, 0)
	current := engine.Store{Format: natsformat.Format{}, Dir: s.dir, Max: 1 << 30, Sync: time.Minute, Portable: func(c jetstream.StreamConfig) jetstream.StreamConfig {
		c.MaxMsgsPerSubject = 1
		return c
	}}
	older := current
	older.Portable = nil
	f := func(next engine.Store, wantLimit int64, wantRecords uint64) {
		t.Helper()
		end(t, s.engine)
		s.must(current.MakePortable())
		s.engine = open(t, engine.Config{Node: "a", Store: &next})
		js, _ := jetstream.New(conn(t, s.engine.Store))
		stream, err := js.Stream(t.Context(), "S")
		s.must(err)
		if info := stream.CachedInfo(); info.Config.MaxMsgsPerSubject != wantLimit || info.State.Msgs != wantRecords || engine.Losses(info).IsDamaged() {
			t.Errorf("got %+v, want the limit %d, %d records and no damage", info, wantLimit, wantRecords)
		}
	}
	f(current, 3, 9)
	f(older, 1, 3)
	f(current, 1, 3)
}
