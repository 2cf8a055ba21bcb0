package pushdapi

import (
	"context"
	"net/url"
	"strconv"
)

// Page selects stored messages of a user or of a group. Without After, they are the newest N before Before.
type Page struct {
	User, Group string
	N           int
	Before      uint64 // 0 is no bound
	After       *uint64
}

// Page returns stored messages, the oldest first.
func (c *Client) Page(ctx context.Context, p Page) (*History, error) {
	path, query := "/v1/groups/"+escape(p.Group), url.Values{}
	if p.User != "" {
		path = userPath(p.User)
	}
	putInt(query, "n", p.N)
	if p.Before != 0 {
		query.Set("before", strconv.FormatUint(p.Before, 10))
	}
	if p.After != nil {
		query.Set("after", strconv.FormatUint(*p.After, 10))
	}
	return fetch[History](ctx, c, path+"/messages", query)
}
