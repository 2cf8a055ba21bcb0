package pushdapi

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// TopQuery asks for the worst connections. Zero values leave the choice to
// the node.
type TopQuery struct {
	By     string // see column.Sortable
	Window int    // 1, 10 or 100 seconds
	N      int    // rows
	Where  string // filter expression, evaluated on the node

	Select  Selection
	GroupBy string // one of Groupings, or empty
}

func (q TopQuery) values() url.Values {
	v := q.Select.values()
	put(v, "group_by", q.GroupBy)
	put(v, "by", q.By)
	putInt(v, "window", q.Window)
	putInt(v, "n", q.N)
	put(v, "where", q.Where)
	return v
}

// Stats returns the node at a glance.
func (c *Client) Stats(ctx context.Context) (*Stats, error) {
	return fetch[Stats](ctx, c, "/v1/stats", nil)
}

// Top returns the worst connections by a column.
func (c *Client) Top(ctx context.Context, q TopQuery) (*Top, error) {
	return fetch[Top](ctx, c, "/v1/top", q.values())
}

// Conn explains the connection with this id, as printed by top.
func (c *Client) Conn(ctx context.Context, id string) (*Conn, error) {
	return fetch[Conn](ctx, c, "/v1/conns/"+url.PathEscape(id), nil)
}

// Closed returns connections that are gone, latest first. An empty reason asks
// for all, n <= 0 for as many as the node likes.
func (c *Client) Closed(ctx context.Context, reason string, n int) ([]ClosedRow, error) {
	return c.SelectClosed(ctx, Selection{}, reason, n)
}

// SelectClosed is like Closed, but returns only the selected connections.
func (c *Client) SelectClosed(ctx context.Context, s Selection, reason string, n int) ([]ClosedRow, error) {
	v := s.values()
	put(v, "reason", reason)
	putInt(v, "n", n)
	return list[ClosedRow](ctx, c, "/v1/closed", v)
}

// KickConn closes one connection with reason kicked.
func (c *Client) KickConn(ctx context.Context, id string) error {
	return c.do(ctx, http.MethodDelete, "/v1/conns/"+url.PathEscape(id), nil, nil, nil)
}

// Kicked is the answer to KickUser. Unanswered are connections that are closed
// as soon as their loop, which is busy, gets to it.
type Kicked struct {
	Kicked     int `json:"kicked"`
	Unanswered int `json:"unanswered,omitempty"`
	// UnansweredNodes may not have heard of it: repeat the call.
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}

// KickUser closes every connection of a user and returns how many.
func (c *Client) KickUser(ctx context.Context, user string) (k Kicked, err error) {
	err = c.do(ctx, http.MethodDelete, userPath(user)+"/sessions", nil, nil, &k)
	return k, err
}

// BarUser is KickUser, and keeps the user away from this node for a time; 0 lets it
// come again.
func (c *Client) BarUser(ctx context.Context, user string, length time.Duration) (k Kicked, err error) {
	err = c.do(ctx, http.MethodDelete, userPath(user)+"/sessions", url.Values{"bar": {length.String()}}, nil, &k)
	return k, err
}

// AddMember puts a user into a group.
func (c *Client) AddMember(ctx context.Context, group, user string) (m Moved, err error) {
	err = c.do(ctx, http.MethodPut, groupPath(group)+"/"+escape(user), nil, nil, &m)
	return m, err
}

// Follow has a user follow a group for good.
func (c *Client) Follow(ctx context.Context, user, group string) (f Follows, err error) {
	err = c.do(ctx, http.MethodPut, userPath(user)+"/groups/"+escape(group), nil, nil, &f)
	return f, err
}

// Unfollow undoes Follow.
func (c *Client) Unfollow(ctx context.Context, user, group string) (f Follows, err error) {
	err = c.do(ctx, http.MethodDelete, userPath(user)+"/groups/"+escape(group), nil, nil, &f)
	return f, err
}

// RemoveMember takes a user out of a group.
func (c *Client) RemoveMember(ctx context.Context, group, user string) (m Moved, err error) {
	err = c.do(ctx, http.MethodDelete, groupPath(group)+"/"+escape(user), nil, nil, &m)
	return m, err
}

// Members returns who is in a group, from the name after on; n <= 0 is as many as
// the node likes.
func (c *Client) Members(ctx context.Context, group, after string, n int) (*Members, error) {
	v := url.Values{}
	put(v, "after", after)
	putInt(v, "n", n)
	return fetch[Members](ctx, c, groupPath(group), v)
}

// User returns a user's sessions.
func (c *Client) User(ctx context.Context, user string) (*UserInfo, error) {
	return fetch[UserInfo](ctx, c, userPath(user), nil)
}

// Messages returns what is stored for a user and not acknowledged, the oldest first.
func (c *Client) Messages(ctx context.Context, user string) (*History, error) {
	return fetch[History](ctx, c, userPath(user)+"/messages", nil)
}

func userPath(user string) string   { return "/v1/users/" + escape(user) }
func groupPath(group string) string { return "/v1/groups/" + escape(group) + "/members" }

// escape escapes dots too: HTTP takes "." and ".." out of a path.
func escape(name string) string { return strings.ReplaceAll(url.PathEscape(name), ".", "%2E") }

// Version returns what the node runs.
func (c *Client) Version(ctx context.Context) (*Version, error) {
	return fetch[Version](ctx, c, "/v1/version", nil)
}

// fetch gets path and decodes the answer into a T.
func fetch[T any](ctx context.Context, c *Client, path string, q url.Values) (*T, error) {
	v := new(T)
	if err := c.get(ctx, path, q, v); err != nil {
		return nil, err
	}
	return v, nil
}

// list gets path and decodes the answer into a row of T.
func list[T any](ctx context.Context, c *Client, path string, q url.Values) (rows []T, err error) {
	err = c.get(ctx, path, q, &rows)
	return rows, err
}

func put(v url.Values, key, value string) {
	if value != "" {
		v.Set(key, value)
	}
}

func putInt(v url.Values, key string, n int) {
	if n > 0 {
		v.Set(key, strconv.Itoa(n))
	}
}

// Knobs returns all knobs of the node, sorted by name.
func (c *Client) Knobs(ctx context.Context) ([]Knob, error) {
	return list[Knob](ctx, c, "/v1/knobs", nil)
}

// Knob returns one knob.
func (c *Client) Knob(ctx context.Context, name string) (*Knob, error) {
	return fetch[Knob](ctx, c, "/v1/knobs/"+url.PathEscape(name), nil)
}

// SetKnob changes a knob, or only checks the change when s.DryRun is set.
func (c *Client) SetKnob(ctx context.Context, name string, s KnobSet) (*KnobChange, error) {
	var change KnobChange
	if err := c.do(ctx, http.MethodPut, "/v1/knobs/"+url.PathEscape(name), nil, s, &change); err != nil {
		return nil, err
	}
	return &change, nil
}
