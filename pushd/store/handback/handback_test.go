//go:build integration

package handback_test

import (
	"context"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// openStoreNode returns a node with a cleaner and a full inbox, whose only peer is the gateway "other".
func openStoreNode(t *testing.T, s *inboxtest.Server) *inboxtest.Node {
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Copy.Dir = t.TempDir()
		c.Peers = func() (_, gateways []string) { return nil, []string{"other"} }
	}, "inbox.messages_max", "3")
	x.Store("quiet", "", "waits")
	x.Fill(10, func(int) string { return "busy" })
	return x
}

func openGateway(t *testing.T, s *inboxtest.Server) *inboxtest.Node {
	return inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Node = "other"
		c.Gateway = true
	}, "inbox.messages_max", "3")
}

func byNodes(x *inboxtest.Node) bool {
	info, err := x.Client.LeaderInfo(x.T.Context(), streams.Messages)
	if err != nil {
		x.T.Fatal(err)
	}
	return provision.CountLimitOf(info).ByNodes
}

// awaitPolls returns when the node has had two chances to move the limit.
func awaitPolls(x *inboxtest.Node) {
	for range 3 {
		polled := x.Log.Info()
		x.Await("a poll", func() bool { return x.Log.Info() != polled })
	}
}

func expectOnlyTheBusyUserHasAGap(x *inboxtest.Node) {
	x.T.Helper()
	quiet, busy := x.Fetch("quiet", 0), x.Fetch("busy", 0)
	x.Expect(quiet, "waits")
	x.Expect(busy, "7", "8", "9")
	if quiet.Missed || !busy.Missed {
		x.T.Errorf("gap for the quiet user: %v, for the busy user: %v", quiet.Missed, busy.Missed)
	}
}

func TestLimitFollowsTheOldestNode(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := openStoreNode(t, s)
	awaitPolls(x)
	if !byNodes(x) {
		t.Fatal("a node that is down was taken for an older one")
	}

	other := openGateway(t, s)
	other.Cleaner.Withdraw()
	x.Await("the server to apply the limit", func() bool { return !byNodes(x) })
	awaitPolls(x)
	expectOnlyTheBusyUserHasAGap(x)

	if err := other.Cleaner.Rejoin(); err != nil {
		t.Fatal(err)
	}
	x.Await("the nodes to apply the limit", func() bool { return byNodes(x) })
	expectOnlyTheBusyUserHasAGap(x)
}

func TestLimitStaysWithTheServerUntilARollbackIsUndone(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := openStoreNode(t, s)
	openGateway(t, s)
	undo, err := x.Handback.BeforeRollback(t.Context())
	if err != nil || byNodes(x) {
		t.Fatalf("the limit was not returned: %v", err)
	}
	awaitPolls(x)
	if byNodes(x) {
		t.Fatal("the node has taken the limit over again")
	}
	expectOnlyTheBusyUserHasAGap(x)
	undo()
	x.Await("the nodes to apply the limit", func() bool { return byNodes(x) })
}

func TestRollbackFailsDuringARestore(t *testing.T) {
	t.Parallel()
	x := openStoreNode(t, inboxtest.NewServer(t))
	if err := x.Client.Pause(t.Context(), streams.PausedForRestore, "key"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), streams.RetryDelay)
	defer cancel()
	if _, err := x.Handback.BeforeRollback(ctx); err == nil || !byNodes(x) {
		t.Errorf("a paused store was changed, or the error is missing: %v", err)
	}
	if x.Cleaner.IsAbsentFrom(t.Context(), x.Node()) {
		t.Error("the node still looks like an older one")
	}
}
