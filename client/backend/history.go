package backend

import (
	"context"
	"net/url"
	"strconv"
	"time"
)

// Backlog sums up the stored messages that users have not acknowledged.
type Backlog struct {
	Users   int64         `json:"users"`
	Waiting int64         `json:"waiting"`
	Bytes   int64         `json:"bytes"`
	Parked  int64         `json:"parked"`
	Top     []UserBacklog `json:"top"`
}

// UserBacklog is one user's part of a Backlog.
type UserBacklog struct {
	User    string    `json:"user"`
	Waiting int64     `json:"waiting"`
	Bytes   int64     `json:"bytes"`
	Oldest  time.Time `json:"oldest"`
	Tries   int64     `json:"tries"` // deliveries without an acknowledgement
	Parked  int64     `json:"parked"`
}

// History is what the nodes have recorded about a message or a user.
type History struct {
	Coverage
	Nodes []NodeHistory `json:"nodes"`
}

// NodeHistory is one node's part of a History.
type NodeHistory struct {
	Node       string    `json:"node"`
	Off        bool      `json:"off"`         // the node records no history
	Since      time.Time `json:"since"`       // the steps are complete from this time on
	DropsSince time.Time `json:"drops_since"` // the failures are complete from this time on
	More       bool      `json:"more"`        // older steps match too
	Events     []Step    `json:"events"`
}

// Step is one thing that happened to a message or a connection; see docs/guides/missing-message.md.
type Step struct {
	At         time.Time `json:"at"`
	Event      string    `json:"event"`
	ID         string    `json:"id"`
	User       string    `json:"user"`
	Group      string    `json:"group"`
	Token      string    `json:"token"`
	Class      string    `json:"class"`
	Conn       string    `json:"conn"`
	Reason     string    `json:"reason"`
	Seq        uint64    `json:"seq"`
	Count      int64     `json:"count"`
	AgeSeconds float64   `json:"age_seconds"`
}

// Backlog returns the unacknowledged stored messages, with the n users who have the most.
func (a *API) Backlog(ctx context.Context, n int) (Backlog, error) {
	return call[Backlog](ctx, a, request{path: []string{"inbox"}, query: url.Values{"n": {strconv.Itoa(n)}}})
}

// MessageHistory returns what happened to the messages with an ID.
func (a *API) MessageHistory(ctx context.Context, id string) (History, error) {
	return call[History](ctx, a, request{path: []string{"messages", id}})
}

// UserHistory returns what happened to a user's messages and connections.
func (a *API) UserHistory(ctx context.Context, user string) (History, error) {
	return call[History](ctx, a, request{path: []string{"users", user, "history"}})
}
