//go:build integration

package node_test

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// The owner does not know the first attempt, as when that attempt has missed a failed gateway. A client then moves
// to another node, which copies the message from the log of node a.
func TestRetryIsDroppedAfterAMemberHasMoved(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	a, others := nodes[0], nodes[1:]
	waitFor(t, "the nodes agree on the owners", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testnode.Node) bool {
			p := n.Stats().Partitions
			return p.Flooded+p.Moving > 0 || p.Owned > p.Total/2
		})
	})
	first := read(t, a, "user=u&subscribe=room", 0)
	first.next(`"position"`)
	var b *testnode.Node
	waitFor(t, "the group has a standby", func() bool { // which has its own log, and would copy nothing
		standby := slices.IndexFunc(others, func(n *testnode.Node) bool { return n.Stats().Partitions.HeldLogs > 0 })
		b = others[1-max(0, standby)]
		return standby >= 0
	})
	attempt := pushdapi.Send{Group: "room", ID: "m1", Data: []byte(`"retried"`)}
	if _, err := a.API.SendHere(t.Context(), attempt); err != nil {
		t.Fatal(err)
	}
	moved := read(t, b, "user=u&subscribe=room@"+first.gpos(), 0)
	moved.next(`"retried"`)

	if _, err := b.API.Send(t.Context(), attempt); err != nil {
		t.Fatal(err)
	}
	toRoom(t, b, "next")
	moved.next(`"next"`)
}
