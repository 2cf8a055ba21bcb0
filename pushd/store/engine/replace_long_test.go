//go:build integration && long

package engine_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// The replica c has stopped for its successor d, which dies before c is removed. So two of four members are left.
func TestSuccessorOfADeadSuccessorGetsTheStreams(t *testing.T) {
	t.Parallel()
	first := t.TempDir()
	all := openReplicas(t, 3, first, nil)
	fill(t, all[0], 3, 1<<20)
	until(t, "the replica is complete", complete(first))
	ab, _ := all[2].Peers()
	bc, _ := all[0].Peers()
	add := func(name, dir string, listed ...keeperapi.Peer) *engine.Engine {
		p := keeperapi.Peer{ID: name, Copies: testmachine.Address(t)}
		all[0].SetPeers(append([]keeperapi.Peer{ab[1], p}, listed...))
		all[1].SetPeers(append([]keeperapi.Peer{ab[0], p}, listed...))
		return open(t, engine.Config{Node: name, Listen: "127.0.0.1:0", Secret: []byte("secret"), Peers: ab,
			Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Max: 1 << 30, Copies: p.Copies, Sync: time.Second}})
	}
	d := add("d", t.TempDir(), bc[1])
	until(t, "d is a member", func() bool { return all[0].Members() == 4 && all[1].Members() == 4 })
	end(t, d)
	end(t, all[2])
	until(t, "the cluster is stuck", all[0].StuckInReplacement)

	last := t.TempDir()
	add("e", last)
	until(t, "c and d are removed", func() bool { return all[0].Members() == 3 })
	until(t, "e has the messages", complete(last))
}
