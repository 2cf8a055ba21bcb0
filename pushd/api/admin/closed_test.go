package admin

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

func TestClosedFeedFollowsItsCursor(t *testing.T) {
	b := newBench(t)
	f := func(cursor string, rows int, restarted bool) string {
		t.Helper()
		page, err := b.client.ClosedFeed(t.Context(), pushdapi.FeedQuery{Cursor: cursor})
		if err != nil || len(page.Rows) != rows || page.Restarted != restarted {
			t.Fatalf("cursor %q: %+v, %v", cursor, page, err)
		}
		return page.Cursor
	}
	b.closed.Add(stats.ClosedConn{Reason: push.CloseSlow})
	first := f("", 0, false)
	b.closed.Add(stats.ClosedConn{Reason: push.CloseSlow})
	b.closed.Add(stats.ClosedConn{Reason: push.CloseAuth})
	second := f(first, 2, false)
	f(first, 2, false) // a lost response
	f(second+"~future_reason.3", 0, false)
	f("another"+second, 3, true)
	b.refused(t, "GET", "/v1/closed/feed?cursor=12", "", 400, "bad_query", "previous response")
	b.refused(t, "GET", "/v1/closed/feed?n=1001", "", 400, "bad_query", "1000")
	b.refused(t, "GET", "/v1/closed/feed?protocol=mqtt", "", 400, "bad_query", "unknown protocol")
}

func FuzzCursor(f *testing.F) {
	f.Add("e1~slow.2~auth.18446744073709551615")
	f.Fuzz(func(t *testing.T, text string) {
		epoch, position, err := parseCursor(text)
		if err != nil {
			return
		}
		sameEpoch, samePosition, err := parseCursor(formatCursor(epoch, position))
		if err != nil || sameEpoch != epoch || samePosition != position {
			t.Errorf("%q does not survive formatting: %v", text, err)
		}
	})
}
