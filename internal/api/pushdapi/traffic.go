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
	TrafficUsers    = "users"    // messages by the user that they were published to
	TrafficApps     = "apps"     // messages by the application of their user or group

	TrafficUserCloses    = "user_closes"    // closed connections by user
	TrafficAppCloses     = "app_closes"     // closed connections by application
	TrafficAddressCloses = "address_closes" // closed connections by the client's IP address
	TrafficUserReports   = "user_reports"   // failures that clients have reported, by user
)

// TrafficKinds lists them.
func TrafficKinds() []string {
	return []string{TrafficTokens, TrafficGroups, TrafficRefusals, TrafficUsers, TrafficApps, TrafficUserCloses, TrafficAppCloses, TrafficAddressCloses, TrafficUserReports}
}

// TrafficRow counts a node's traffic for one name since the process started.
type TrafficRow struct {
	Name    string  `json:"name"`
	Code    string  `json:"code,omitempty"`    // of a refusal
	Rate    Windows `json:"rate"`              // per second
	Total   uint64  `json:"total"`             // for a group, user or address, since the node began to track it
	Members int64   `json:"members,omitempty"` // connections of a group
	Detail  string  `json:"-"`                 // see Outcome.Detail
	Extra   uint64  `json:"-"`                 // the messages of refused calls, beyond one for each call
}

// Traffic returns all rows of one kind, in no particular order.
func (c *Client) Traffic(ctx context.Context, of string) ([]TrafficRow, error) {
	return list[TrafficRow](ctx, c, "/v1/traffic", url.Values{"of": {of}})
}
