package pushdapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
)

// InboxRowsMax is the most users that one page of GET /v1/inbox can have.
const InboxRowsMax = 100_000

// Inbox returns the totals of the unacknowledged messages, and the n users who have the most. It reads the pages
// itself, so that the timeout applies to each page.
func (c *Client) Inbox(ctx context.Context, n int) (*Inboxes, error) {
	page := func(after string, rows int) (*Inboxes, error) {
		return fetch[Inboxes](ctx, c, "/v1/inbox", url.Values{"n": {strconv.Itoa(rows)}, "after": {after}})
	}
	first, err := page("", n)
	if err != nil || first.Next == "" {
		return first, err
	}
	return SumInboxPages(page, n, math.MaxInt)
}

// ErrTooManyUsers is the error of SumInboxPages at its limit.
var ErrTooManyUsers = errors.New("too many users have unacknowledged messages")

// SumInboxPages returns the totals of all pages, and the top n users. A user can occur on several pages, so it holds
// a row for each of up to usersMax users.
func SumInboxPages(page func(after string, rows int) (*Inboxes, error), n, usersMax int) (*Inboxes, error) {
	rows := map[string]InboxRow{}
	for after := ""; ; {
		p, err := page(after, InboxRowsMax)
		if err != nil {
			return nil, err
		}
		for _, row := range p.Top {
			rows[row.User] = rows[row.User].Merge(row)
		}
		if len(rows) > usersMax {
			return nil, ErrTooManyUsers
		}
		if p.Next == "" {
			return SumInboxes(slices.Collect(maps.Values(rows)), n), nil
		}
		after = p.Next
	}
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
