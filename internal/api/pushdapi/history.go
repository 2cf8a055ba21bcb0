package pushdapi

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// The values of HistoryEvent.Event.
const (
	EventPublished    = "published"
	EventForwarded    = "forwarded" // to the owner of the user or group
	EventStored       = "stored"
	EventQueued       = "queued"
	EventKept         = "kept"   // in the replay buffer of a user without a connection
	EventAbsent       = "absent" // no receiver was connected
	EventWritten      = "written"
	EventAcked        = "acked"   // all stored messages of the user up to Seq
	EventPending      = "pending" // the publisher got its response before the outcome was known
	EventDropped      = "dropped"
	EventMaybeDropped = "maybe_dropped" // some messages of the same call or stream were dropped
	EventParked       = "parked"
	EventClosed       = "closed" // a connection of the user
)

// HistoryEvent is one step of a message, or the end of a connection. A message without User and Group is a broadcast.
type HistoryEvent struct {
	At         time.Time `json:"at"` // by the clock of Node
	Node       string    `json:"node"`
	Event      string    `json:"event"`
	ID         string    `json:"id,omitempty"`
	User       string    `json:"user,omitempty"`
	Group      string    `json:"group,omitempty"`
	Token      string    `json:"token,omitempty"` // name of the publisher's token
	Class      string    `json:"class,omitempty"`
	Conn       string    `json:"conn,omitempty"`
	Reason     string    `json:"reason,omitempty"`      // of a drop or a close
	Seq        uint64    `json:"seq,omitempty"`         // position in the store
	Count      uint64    `json:"count,omitempty"`       // connections
	AgeSeconds float64   `json:"age_seconds,omitempty"` // of a closed connection
}

// SortEvents sorts by time, and puts a publication before the events of the same instant.
func SortEvents(events []HistoryEvent) {
	rank := func(e *HistoryEvent) int {
		if e.Event == EventPublished {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(events, func(a, b HistoryEvent) int { return cmp.Or(a.At.Compare(b.At), rank(&a)-rank(&b)) })
}

// NodeHistory is the part of one node's history that matches a query.
type NodeHistory struct {
	Node       string         `json:"node"`
	Off        bool           `json:"off,omitempty"`        // history.bytes_max is 0
	Since      time.Time      `json:"since,omitzero"`       // the history has all other events from this time on
	DropsSince time.Time      `json:"drops_since,omitzero"` // the history has all failures from this time on
	More       bool           `json:"more,omitempty"`       // older events match too
	Events     []HistoryEvent `json:"events,omitzero"`      // oldest first
}

// FleetHistory is the response to GET /v1/messages/{id} and GET /v1/users/{user}/history.
type FleetHistory struct {
	Nodes           []NodeHistory `json:"nodes"`
	UnansweredNodes []string      `json:"unanswered_nodes,omitempty"` // down, cut off, or of a release without a history
}

// The default and the limit of HistoryQuery.N.
const (
	EventsDefault = 100
	EventsMax     = 1000
)

// HistoryQuery selects events by ID, by user, or by both.
type HistoryQuery struct {
	ID    string
	User  string
	Since time.Duration // how far back; 0 is no limit
	N     int           // failures, and other events, of each node
	Acked uint64        // without ID: only the user's first acknowledgement that covers this position
	Here  bool          // do not ask the other nodes
}

// SearchHistory searches the history of a node and its fleet.
func (c *Client) SearchHistory(ctx context.Context, q HistoryQuery) (*FleetHistory, error) {
	path, v := userPath(q.User)+"/history", url.Values{}
	if q.ID != "" {
		path = "/v1/messages/" + escape(q.ID)
		put(v, "user", q.User)
	}
	putInt(v, "n", q.N)
	if q.Since > 0 {
		v.Set("since", q.Since.String())
	}
	if q.Acked > 0 {
		v.Set("acked", strconv.FormatUint(q.Acked, 10))
	}
	if q.Here {
		v.Set("here", "1")
	}
	return fetch[FleetHistory](ctx, c, path, v)
}

// Follows returns the groups that a user follows.
func (c *Client) Follows(ctx context.Context, user string) (*Follows, error) {
	return fetch[Follows](ctx, c, userPath(user)+"/groups", nil)
}

// MessagesAfter returns the oldest stored messages of a user after a position, acknowledged or not.
func (c *Client) MessagesAfter(ctx context.Context, user string, seq uint64) (*History, error) {
	return fetch[History](ctx, c, userPath(user)+"/messages", url.Values{"after": {strconv.FormatUint(seq, 10)}})
}

// GroupMessagesAfter is like MessagesAfter for a group.
func (c *Client) GroupMessagesAfter(ctx context.Context, group string, seq uint64) (*History, error) {
	return fetch[History](ctx, c, "/v1/groups/"+escape(group)+"/messages", url.Values{"after": {strconv.FormatUint(seq, 10)}})
}
