package pushdapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"time"
)

// Groups is the response to GET /v1/groups: a page of the groups that have members.
type Groups struct {
	Groups          []GroupSize `json:"groups"`         // by name
	More            bool        `json:"more,omitempty"` // repeat the request with the last name as after
	UnansweredNodes []string    `json:"unanswered_nodes,omitempty"`
}

// GroupSize is a group with the number of its connections on all nodes.
type GroupSize struct {
	Group       string `json:"group"`
	Connections int64  `json:"connections"`
}

// GroupPolicy is the response to GET /v1/groups/{group}/policy.
type GroupPolicy struct {
	Group            string  `json:"group"`
	Pattern          string  `json:"pattern,omitempty"` // of the table in the item groups that applies
	History          bool    `json:"history"`
	Presence         bool    `json:"presence"`
	Public           bool    `json:"public"`
	MessagesMax      int64   `json:"messages_max"`
	AgeMaxSeconds    float64 `json:"age_max_seconds"`
	Retain           string  `json:"retain"` // memory or stored
	RetainTTLSeconds float64 `json:"retain_ttl_seconds"`
}

// LastValue is the response to GET /v1/groups/{group}/last.
type LastValue struct {
	Group   string           `json:"group"`
	Message *RetainedMessage `json:"message,omitempty"` // nil if the group has no last value
}

// RetainedMessage is the last value of a group.
type RetainedMessage struct {
	ID      string          `json:"id,omitempty"`
	Event   string          `json:"event,omitempty"`
	From    string          `json:"from,omitempty"`
	Data    json.RawMessage `json:"data"`
	Time    int64           `json:"time"` // of its publish, in ms since 1970
	Expires time.Time       `json:"expires"`
}

// Groups lists up to n groups with members whose names begin with prefix and sort after another name.
func (c *Client) Groups(ctx context.Context, prefix, after string, n int) (*Groups, error) {
	v := url.Values{}
	put(v, "prefix", prefix)
	put(v, "after", after)
	putInt(v, "n", n)
	return fetch[Groups](ctx, c, "/v1/groups", v)
}

// GroupPolicy returns what applies to a group.
func (c *Client) GroupPolicy(ctx context.Context, group string) (*GroupPolicy, error) {
	return fetch[GroupPolicy](ctx, c, "/v1/groups/"+escape(group)+"/policy", nil)
}

// LastValue returns the last value of a group.
func (c *Client) LastValue(ctx context.Context, group string) (*LastValue, error) {
	return fetch[LastValue](ctx, c, "/v1/groups/"+escape(group)+"/last", nil)
}

// ExportLastValues returns the stored last values for a backup, or "" if there are none.
func (c *Client) ExportLastValues(ctx context.Context) (string, error) {
	resp, err := c.open(ctx, http.MethodGet, "/v1/last-values", nil, nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// ImportLastValues adds the values of an export to those of the node.
func (c *Client) ImportLastValues(ctx context.Context, export io.Reader) error {
	resp, err := c.open(ctx, http.MethodPost, "/v1/last-values", nil, export)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
