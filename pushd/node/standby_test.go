package node_test

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// The replacement starts while the keepers still list the node that it replaces.
func TestEarlyReplacementGetsACopy(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", 3
		})
	}
	a, _, lost := start("a"), start("b"), start("c")
	testlan.Eventually(t, "the store works", func() bool {
		got, err := a.API.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", Data: []byte(`"from before"`)})
		return err == nil && got.Stored == 1
	})
	replacement := start("d")
	testlan.Eventually(t, "d runs without a replica", func() bool { return linked(replacement) == 3 && replacement.Stats().StoreDisk == nil })
	lost.Stop()
	testlan.Eventually(t, "d has a copy", func() bool {
		s := a.Stats().Inbox.State
		return s != nil && s.InSync() == 3 && slices.ContainsFunc(s.Replicas, func(r pushdapi.ReplicaState) bool { return r.Node == "d" })
	})
	testlan.Eventually(t, "the message is on its disk", func() bool { return len(filesWith(t, replacement.StateDir(), "from before")) > 0 })
}
