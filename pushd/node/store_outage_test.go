//go:build integration

package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// startIn starts a node of a fleet, which listens for other nodes at the given address.
func startIn(t *testing.T, keepers *testkeeper.Cluster, name, address string, inbox int) *testnode.Node {
	n := testnode.Start(t, func(c *testnode.Config) {
		c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), address, inbox
	})
	connected(t, n, keepers.Client())
	return n
}

func TestGatewayLeavesAFormerStoreNode(t *testing.T) {
	t.Parallel()
	keepers, address := testkeeper.Start(t, 1, nil), testmachine.Address(t)
	first, gateway := startIn(t, keepers, "first", address, 1), startIn(t, keepers, "gateway", "127.0.0.1:0", 0)
	stores := func() bool {
		r, err := gateway.API.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", Data: []byte("0")})
		return err == nil && r.Stored == 1
	}
	waitFor(t, "the first store works", stores)
	first.Stop()
	first = startIn(t, keepers, "first", address, 0)
	waitFor(t, "the former store node is linked", func() bool { return linked(first) == 1 })
	if stores() { // by the end of this attempt, the gateway has reconnected to the old address
		t.Fatal("a message was stored without a store")
	}
	startIn(t, keepers, "second", "127.0.0.1:0", 1)
	waitFor(t, "the second store works", stores)
}

func TestNodeThatStartsWhileTheStoreIsDownRefusesStoredMessages(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node { return startIn(t, keepers, name, "127.0.0.1:0", inbox) }
	send := func(n *testnode.Node) error {
		_, err := n.API.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", Data: []byte("0")})
		return err
	}
	reportsOutage := func(s *pushdapi.Stats) bool { return health.Has(s, pushdapi.ProblemStoreUnavailable) }
	startLate := func(name string) *testnode.Node {
		n := start(name, 0)
		n.Eventually(name+" reports the outage", reportsOutage)
		err := send(n)
		if refusal, ok := errors.AsType[*pushdapi.Error](err); !ok || refusal.Code != "store" {
			t.Fatalf("%s: the error is %v, want the code store", name, err)
		}
		return n
	}
	store, witness := start("store", 1), start("witness", 0)
	waitFor(t, "the nodes are linked", func() bool { return linked(witness) == 1 })
	store.Stop()
	witness.Eventually("the store node has left the fleet", func(s *pushdapi.Stats) bool { return len(s.Links) == 0 })
	startLate("late")

	keepers.Stop(0)
	keepers.Run(0)
	keepers.Leader()
	last := startLate("after-election")

	if _, err := keepers.Client().RemoveNode(t.Context(), "store", keeperapi.RemoveRequest{}); err == nil {
		t.Fatal("the only store node was removed without force")
	}
	if _, err := keepers.Client().RemoveNode(t.Context(), "store", keeperapi.RemoveRequest{Force: true}); err != nil {
		t.Fatal(err)
	}
	last.Eventually("the outage has ended with the removal", func(s *pushdapi.Stats) bool { return !reportsOutage(s) })
	waitFor(t, "the node says that there is no store", func() bool {
		refusal, ok := errors.AsType[*pushdapi.Error](send(last))
		return ok && refusal.Code == "no_inbox"
	})
}

func TestNodeReportsAStoreThatItDoesNotUse(t *testing.T) {
	t.Parallel()
	dir, keepers := t.TempDir(), testkeeper.Start(t, 1, nil)
	start := func(inbox int, keepers ...string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.StateDir, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = "first", dir, keepers, "127.0.0.1:0", inbox
		})
	}
	storeOnce := func() {
		n := start(1)
		store(t, n, "u", "kept")
		n.Stop()
	}
	reported := func(s *pushdapi.Stats) bool { return health.Has(s, pushdapi.ProblemStoreUnused) }
	ended := func(s *pushdapi.Stats) bool { return !reported(s) }
	storeOnce()

	member := start(0, keepers.Addresses()...)
	member.Eventually("a node of a fleet reports its store", reported)
	startIn(t, keepers, "second", "127.0.0.1:0", 1)
	member.Eventually("another store has ended the problem", ended)
	member.Stop()

	dir = t.TempDir()
	storeOnce()
	alone := start(0)
	alone.Eventually("a single node reports its store", reported)
	if err := os.RemoveAll(filepath.Join(dir, "inbox")); err != nil {
		t.Fatal(err)
	}
	alone.Eventually("deleting the folder has ended the problem", ended)
}
