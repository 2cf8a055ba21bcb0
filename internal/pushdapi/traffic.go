package pushdapi

import (
	"context"
	"net/url"
)

// What GET /v1/traffic can rank.
const (
	TrafficTokens   = "tokens"   // messages by the token that published them
	TrafficGroups   = "groups"   // messages by the group that they were published to
	TrafficRefusals = "refusals" // refused calls and stream lines by token and error code
)

// TrafficRow counts a node's server API traffic for one token or group since the process started.
type TrafficRow struct {
	Name  string  `json:"name"`
	Code  string  `json:"code,omitempty"` // of a refusal
	Rate  Windows `json:"rate"`           // per second
	Total uint64  `json:"total"`          // for a group, since the node began to track it
}

// Traffic returns all rows of one kind, in no particular order.
func (c *Client) Traffic(ctx context.Context, of string) ([]TrafficRow, error) {
	return list[TrafficRow](ctx, c, "/v1/traffic", url.Values{"of": {of}})
}
