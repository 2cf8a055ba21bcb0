//go:build integration

package node_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestTwoReplicasReopenTheStore(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	restart := func(n *testnode.Node) *testnode.Node {
		return fleetMember(t, keepers, n.Name(), 3, func(c *testnode.Config) { c.StateDir = n.StateDir() })
	}
	store := func(n *testnode.Node, user string) {
		n.Eventually("a message is stored for "+user, func(*pushdapi.Stats) bool {
			got, err := n.API.Send(t.Context(), pushdapi.Send{User: user, Class: "stored", Data: []byte("1")})
			return err == nil && got.Stored == 1
		})
	}
	await := func(n *testnode.Node, replicas int, messages uint64) {
		n.Eventually("the replicas are listed and in sync", func(s *pushdapi.Stats) bool {
			b := s.Inbox
			return b != nil && b.Ready && len(b.Stores) == replicas && b.State != nil && b.State.InSync() == replicas && b.State.Messages >= messages
		})
	}
	a, b, c := fleetMember(t, keepers, "a", 3), fleetMember(t, keepers, "b", 3), fleetMember(t, keepers, "c", 3)
	await(a, 3, 0)
	c.Stop()
	store(a, "before")
	await(a, 2, 1)
	await(b, 2, 1)
	a.Stop()
	b.Stop()

	a, b = restart(a), restart(b)
	await(a, 2, 1)
	store(b, "after")
	await(restart(c), 3, 2)
}

func TestTwoEmptyReplicasWaitForTheThird(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	n := fleetMember(t, keepers, "a", 3, func(c *testnode.Config) { c.Knobs["inbox.timeout"] = "10ms" })
	fleetMember(t, keepers, "b", 3)
	wantProblem(t, n, pushdapi.ProblemStoreUnavailable, "only 2 of its 3 store nodes", true)
	if n.Stats().StoreDisk != nil {
		t.Error("an empty replica has started")
	}
}
