package backend

import (
	"context"
	"encoding/json"
	"net/url"
	"time"
)

// Groups is a page of the groups that have members.
type Groups struct {
	Coverage
	Groups []GroupSize `json:"groups"` // by name
	More   bool        `json:"more"`   // call again with the last name
}

// GroupSize is a group with the number of its connections.
type GroupSize struct {
	Group       string `json:"group"`
	Connections int    `json:"connections"`
}

// LastValue is the retained message of a group.
type LastValue struct {
	ID      string          `json:"id"`
	Event   string          `json:"event"`
	From    string          `json:"from"`
	Data    json.RawMessage `json:"data"`
	Time    int64           `json:"time"` // of its publish, in ms since 1970
	Expires time.Time       `json:"expires"`
}

// Policy is what applies to a group.
type Policy struct {
	Pattern          string  `json:"pattern"` // of the table in the configuration item groups, or ""
	History          bool    `json:"history"`
	Presence         bool    `json:"presence"`
	Public           bool    `json:"public"`
	MessagesMax      int     `json:"messages_max"`
	AgeMaxSeconds    float64 `json:"age_max_seconds"`
	Retain           string  `json:"retain"` // "memory" or "stored"
	RetainTTLSeconds float64 `json:"retain_ttl_seconds"`
}

// Groups lists up to 1,000 groups with members whose names begin with a prefix and sort after a name. Both may be empty.
func (a *API) Groups(ctx context.Context, prefix, after string) (Groups, error) {
	return call[Groups](ctx, a, request{path: []string{"groups"}, query: url.Values{"prefix": {prefix}, "after": {after}}})
}

// LastValue returns the last value of a group, or nil if it has none.
func (a *API) LastValue(ctx context.Context, group string) (*LastValue, error) {
	response, err := call[struct{ Message *LastValue }](ctx, a, request{path: []string{"groups", group, "last"}})
	return response.Message, err
}

// Policy returns what applies to a group.
func (a *API) Policy(ctx context.Context, group string) (Policy, error) {
	return call[Policy](ctx, a, request{path: []string{"groups", group, "policy"}})
}
