//go:build integration

package backlog_test

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestFullInboxIsFoundWhileItsUserIsAway(t *testing.T) {
	t.Parallel()
	var got []string
	x := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) {
		c.Evicted = func(user string) { got = append(got, user) }
	}, "inbox.messages_max", "2")
	for range 4 {
		x.Store("away", "", "1")
		x.Ack("reads", x.Store("reads", "", "1").Seq)
	}
	x.Store("at the limit", "", "1")
	x.Store("at the limit", "", "2")
	info, err := x.Client.LeaderInfo(t.Context(), streams.Messages)
	if err != nil {
		t.Fatal(err)
	}
	x.Backlog.ExpiryChecker(t.Context())(info)
	if !slices.Equal(slices.Compact(got), []string{"away"}) {
		t.Errorf("got %q", got)
	}
}
