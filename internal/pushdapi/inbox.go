package pushdapi

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
)

// InboxRowsMax is the most users that one page of GET /v1/inbox can have.
const InboxRowsMax = 100_000

// Inbox returns the totals of the unacknowledged messages, and the n users who have the most. It reads all pages.
func (c *Client) Inbox(ctx context.Context, n int) (*Inboxes, error) {
	query := url.Values{"n": {strconv.Itoa(n)}}
	page, err := fetch[Inboxes](ctx, c, "/v1/inbox", query)
	if err != nil || page.Next == "" {
		return page, err
	}
	// A user can occur on several pages, so the result needs all rows of all pages.
	query.Set("n", strconv.Itoa(InboxRowsMax))
	rows := map[string]InboxRow{}
	for page.Next != "" {
		page, err = fetch[Inboxes](ctx, c, "/v1/inbox", query)
		if err != nil {
			return nil, err
		}
		for _, row := range page.Top {
			rows[row.User] = rows[row.User].Merge(row)
		}
		query.Set("after", page.Next)
	}
	return SumInboxes(slices.Collect(maps.Values(rows)), n), nil
}

// Merge combines r, which may be zero, with a row for later messages of the same user.
func (r InboxRow) Merge(later InboxRow) InboxRow {
	return InboxRow{User: later.User, Waiting: r.Waiting + later.Waiting, Bytes: r.Bytes + later.Bytes,
		Oldest: cmp.Or(r.Oldest, later.Oldest), Tries: max(r.Tries, later.Tries), Parked: max(r.Parked, later.Parked)}
}

// SumInboxes returns the totals and the top n of rows, which has one row per user. It sorts rows.
func SumInboxes(rows []InboxRow, n int) *Inboxes {
	slices.SortFunc(rows, func(a, b InboxRow) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Parked, a.Parked), cmp.Compare(a.User, b.User))
	})
	all := &Inboxes{Users: int64(len(rows)), Top: append([]InboxRow{}, rows[:min(n, len(rows))]...)}
	for _, r := range rows {
		all.Waiting += r.Waiting
		all.Bytes += r.Bytes
		all.Parked += r.Parked
	}
	return all
}
