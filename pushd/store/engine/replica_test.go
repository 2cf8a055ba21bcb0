package engine

import (
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

type noStreams struct{ Format }

func (noStreams) StreamConfigs(string) []jetstream.StreamConfig { return nil }

func TestReplicaHasNoPathOnceItGrows(t *testing.T) {
	f := func(r *Replica, want string) {
		t.Helper()
		if _, ok := r.Wiped(); r.Path("x") != want || ok != (want != "") {
			t.Errorf("path %q, wipeable %t, want %q", r.Path("x"), ok, want)
		}
	}
	store := &Store{Format: noStreams{}, Dir: t.TempDir()}
	r := &Replica{files: files{store: store}}
	f(nil, "")
	f(r, filepath.Join(store.Dir, dirAlone, "x"))
	if err := store.BeginGrowth(storelife.Label{}); err != nil {
		t.Fatal(err)
	}
	f(r, "")
}
