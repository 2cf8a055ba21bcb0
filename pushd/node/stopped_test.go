//go:build integration

package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestRevocationsNameAStoppedReplica(t *testing.T) {
	t.Parallel()
	keepers, ctx := testkeeper.Start(t, 1, nil), t.Context()
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses = name, keepers.Addresses()
			c.Fleet.Listen, c.Fleet.Inbox = "127.0.0.1:0", inbox
		})
	}
	a, _, replica, gateway := start("a", 3), start("b", 3), start("c", 3), start("gateway", 0)
	a.Eventually("the fleet is complete", func(s *pushdapi.Stats) bool { return len(s.Links) == 3 && s.Inbox != nil && s.Inbox.Ready })
	replica.Stop()
	gateway.Stop()
	a.Eventually("the keepers have dropped both nodes", func(s *pushdapi.Stats) bool { return s.Engine != nil && s.Engine.Peers == 1 })

	f := func(call string, unanswered []string, err error, want ...string) {
		t.Helper()
		if err != nil || !slices.Equal(unanswered, want) {
			t.Errorf("%s lists %q, want %q: %v", call, unanswered, want, err)
		}
	}
	var erased pushdapi.Erased
	var err error
	waitFor(t, "the store has a leader", func() bool {
		erased, err = a.API.Erase(ctx, "ann")
		return err == nil
	})
	f("an erasure", erased.UnansweredNodes, err, "c")
	if erased.Complete || len(erased.Nodes) != 3 {
		t.Errorf("the erasure is %+v", erased)
	}
	ban, err := a.API.BarUser(ctx, "bob", time.Minute)
	f("a ban", ban.UnansweredNodes, err, "c")
	removal, err := a.API.RemoveMember(ctx, "staff", "bob")
	f("a removal", removal.UnansweredNodes, err, "c")
	deletion, err := backEnd(a).Delete(ctx, backend.Deletion{User: "bob", All: true})
	f("a deletion", deletion.UnansweredNodes, err, "c")
	lifted, err := a.API.BarUser(ctx, "bob", 0)
	f("the end of a ban", lifted.UnansweredNodes, err)
}
