//go:build integration

package backlog_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestDeletedMessagesOfOtherUsersAreNoGap(t *testing.T) {
	t.Parallel()
	server := inboxtest.NewServer(t)
	x := inboxtest.Open(t, server, "inbox.messages_max", "2")
	position := x.Store("ada", "", "received").Seq
	x.Store("cy", "", "expires")
	last := uint64(0)
	for range 5 {
		last = x.Store("bo", "", "displaced").Seq
		x.Await("the message", func() bool { return x.Last() >= last })
	}
	x.Store("ada", "", "waits")
	if err := x.Client.Purge(t.Context(), streams.Messages, "", last); err != nil {
		t.Fatal(err)
	}
	x.Await("the deletion", func() bool { return x.Log.Info().State.FirstSeq > last })

	// These nodes have seen none of the deleted messages.
	laterNode := func(storeNodes ...string) *inboxtest.Node {
		return inboxtest.OpenWith(t, server, func(c *inboxtest.Config) {
			c.Node = "later"
			c.Peers = func() (_, _ []string) { return storeNodes, nil }
		}, "inbox.messages_max", "2")
	}
	f := func(node *inboxtest.Node, user string, want bool) {
		t.Helper()
		if got := node.Fetch(user, int64(position)); got.Err != nil || got.Missed != want {
			t.Errorf("%s on %s: %+v, want a gap: %t", user, node.Node(), got, want)
		}
	}
	for _, node := range []*inboxtest.Node{x, laterNode("older-release", x.Node())} {
		f(node, "ada", false)
		f(node, "never-addressed", false)
		f(node, "bo", true)
		f(node, "cy", true)
	}
	f(laterNode("older-release"), "ada", true)
}
