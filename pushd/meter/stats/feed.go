package stats

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// ClosedTotals counts closed connections by reason. It is also a position in the rings of Closed, which stays valid
// across a live upgrade.
type ClosedTotals = [push.CloseReasonCount]uint64

// Since returns the connections that match q and have closed after a position, and the new position. The cursor of
// q is not used.
func (c *Closed) Since(after ClosedTotals, q pushdapi.FeedQuery) (pushdapi.ClosedFeed, ClosedTotals) {
	feed := pushdapi.ClosedFeed{Skipped: map[string]uint64{}, Forgotten: map[string]uint64{}}
	var position ClosedTotals
	var rows []pushdapi.ClosedRow
	for reason := range push.CloseReasonCount {
		wanted := q.Reason == reason.String() || q.Reason == "" && reason != push.ClosePollDone
		if !wanted {
			continue
		}
		var found []ClosedConn
		found, position[reason] = c.pickSince(reason, after[reason], &q, &feed)
		for i := range slices.Backward(found) {
			rows = append(rows, found[i].Row())
		}
	}
	feed.Rows = pushdapi.ShareByReason(rows, q.N, func(r *pushdapi.ClosedRow) *pushdapi.ClosedRow { return r }, feed.Skipped)
	return feed, position
}

// pickSince copies the latest q.N matching records of one reason, the latest first, and counts the rest in feed.
// It holds the lock, which the event loops need, for at most one ring.
func (c *Closed) pickSince(reason push.CloseReason, after uint64, q *pushdapi.FeedQuery, feed *pushdapi.ClosedFeed) (found []ClosedConn, total uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, total := &c.rings[reason], c.total[reason]
	added := total - min(after, total)
	remembered := min(added, uint64(len(r.conns)))
	if added > remembered {
		feed.Forgotten[reason.String()] = added - remembered
	}
	for i := range int(remembered) {
		conn := r.newest(i)
		switch {
		case !conn.matches(&q.Select):
		case q.User != "" && q.User != conn.User && q.User != conn.ClaimedUser:
		case len(found) < q.N:
			found = append(found, *conn)
		default:
			feed.Skipped[reason.String()]++
		}
	}
	return found, total
}
