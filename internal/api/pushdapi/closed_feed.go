package pushdapi

import (
	"cmp"
	"context"
	"slices"
)

// FeedRowsMax limits FeedQuery.N.
const FeedRowsMax = 1000

// FeedQuery asks for the connections that have closed since an earlier response.
type FeedQuery struct {
	Cursor string // of that response; without it, the response has only a cursor
	Select Selection
	Reason string // empty for every reason but poll_done
	User   string // also matches the user that a refused client claimed
	N      int    // rows
}

// ClosedFeed is the response of GET /v1/closed/feed.
type ClosedFeed struct {
	Cursor string      `json:"cursor"`
	Rows   []ClosedRow `json:"rows"` // the oldest first
	// Skipped counts, by reason, the matching connections that did not fit into Rows.
	Skipped map[string]uint64 `json:"skipped,omitempty"`
	// Forgotten counts, by reason, the connections that the node no longer remembers. They may not have matched.
	Forgotten map[string]uint64 `json:"forgotten,omitempty"`
	// Restarted is set if the cursor is from before a restart. The response then begins at the start of the node.
	Restarted bool `json:"restarted,omitempty"`
}

// ClosedFeed returns the connections that have closed since a cursor.
func (c *Client) ClosedFeed(ctx context.Context, q FeedQuery) (*ClosedFeed, error) {
	v := q.Select.values()
	put(v, "cursor", q.Cursor)
	put(v, "reason", q.Reason)
	put(v, "user", q.User)
	putInt(v, "n", q.N)
	return fetch[ClosedFeed](ctx, c, "/v1/closed/feed", v)
}

// ShareByReason keeps at most n rows, the oldest first, and counts the others in skipped. The reasons take turns,
// each with its latest rows, so that a flood of one reason does not hide a rare one.
func ShareByReason[T any](rows []T, n int, closed func(*T) *ClosedRow, skipped map[string]uint64) []T {
	type ranked struct {
		*ClosedRow
		index, turn int
	}
	all := make([]ranked, len(rows))
	for i := range rows {
		all[i] = ranked{ClosedRow: closed(&rows[i]), index: i}
	}
	oldestFirst := func(a, b ranked) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.index, b.index)) }
	slices.SortFunc(all, oldestFirst)
	turns := map[string]int{}
	for i := range slices.Backward(all) {
		all[i].turn = turns[all[i].Reason]
		turns[all[i].Reason]++
	}
	slices.SortStableFunc(all, func(a, b ranked) int { return cmp.Compare(a.turn, b.turn) })
	n = min(n, len(all))
	for _, r := range all[n:] {
		skipped[r.Reason]++
	}
	slices.SortFunc(all[:n], oldestFirst)
	kept := make([]T, n)
	for i := range kept {
		kept[i] = rows[all[i].index]
	}
	return kept
}
