//go:build integration

package engine_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestReplicaWithOnePeer(t *testing.T) {
	member, empty := t.TempDir(), t.TempDir()
	e := openReplicas(t, 3, member, nil)[0]
	fill(t, e, 3, 1<<20)
	until(t, "the replica is complete", complete(member))
	peers, _ := e.Peers()
	b, c := peers[0], peers[1]

	b.Copies = testmachine.Address(t)
	e.SetPeers([]keeperapi.Peer{b})
	if got := e.Routes(); !slices.Contains(got, b.Copies) || !slices.Contains(got, c.Copies) {
		t.Errorf("the routes %v lack the moved or the unlisted replica", got)
	}
	end(t, e)

	f := func(dir string, want bool, others ...keeperapi.Peer) {
		t.Helper()
		s := engine.Store{Format: natsformat.Format{}, Dir: dir, Copies: "a:7406"}
		if got := s.CanStartReplica(others); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	f(member, true, b)
	f(member, false, keeperapi.Peer{ID: "gateway"})
	f(member, false, keeperapi.Peer{ID: "growing", Copies: b.Copies, Brings: true})
	f(empty, false, b)
	f(empty, true, b, c)
	if err := os.RemoveAll(filepath.Join(member, "together", "jetstream", "$SYS")); err != nil {
		t.Fatal(err)
	}
	f(member, false, b) // it has lost its votes
}
