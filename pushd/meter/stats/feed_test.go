package stats

import (
	"fmt"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func TestFeedAccountsForEveryClose(t *testing.T) {
	c, count := NewClosed(8), 0
	add := func(reason push.CloseReason, user string, n int) {
		for range n {
			count++
			c.Add(ClosedConn{Reason: reason, User: user, Detail: fmt.Sprint(count), At: time.Unix(int64(count), 0)})
		}
	}
	var after ClosedTotals
	f := func(q pushdapi.FeedQuery, want string) ClosedTotals {
		t.Helper()
		feed, position := c.Since(after, q)
		var rows []string
		for _, r := range feed.Rows {
			rows = append(rows, r.Detail)
		}
		if got := fmt.Sprint(rows, feed.Skipped, feed.Forgotten); got != want {
			t.Errorf("%+v: got %s, want %s", q, got, want)
		}
		return position
	}
	add(push.CloseSlow, "ann", 2)
	after = f(pushdapi.FeedQuery{N: 3}, "[1 2] map[] map[]")
	after = f(pushdapi.FeedQuery{N: 3}, "[] map[] map[]")
	add(push.CloseSlow, "ann", 1)
	add(push.CloseGone, "bob", 20)
	add(push.ClosePollDone, "bob", 1)
	f(pushdapi.FeedQuery{N: 3}, "[3 22 23] map[gone:6] map[gone:12]")
	f(pushdapi.FeedQuery{N: 3, Reason: "slow"}, "[3] map[] map[]")
	f(pushdapi.FeedQuery{N: 3, Reason: "poll_done"}, "[24] map[] map[]")
	f(pushdapi.FeedQuery{N: 3, User: "ann"}, "[3] map[] map[gone:12]")
	f(pushdapi.FeedQuery{N: 3, Select: pushdapi.Selection{Group: "news"}}, "[] map[] map[gone:12]")
}

func TestClaimedUserIsHandedOverAndErased(t *testing.T) {
	var record handover.Enc
	saved := (&ClosedConn{Reason: push.CloseAuth, Refused: true, ClaimedUser: "ann"}).record()
	saved.Append(&record)
	c := NewClosed(8)
	err := c.TakeOver(record)
	if rows := c.List(push.CloseAuth, 0); err != nil || !rows[0].Refused || rows[0].ClaimedUser != "ann" {
		t.Errorf("after an upgrade: %+v, %v", rows, err)
	}
	c.Erase(func(user string) bool { return user == "ann" })
	if rows := c.List(push.CloseAuth, 0); rows[0].ClaimedUser != "" {
		t.Errorf("after an erasure: %+v", rows)
	}
}
