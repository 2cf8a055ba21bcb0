// Package testdelivery checks a recorded history against the guarantees in docs/concepts/delivery.md. It has no
// clock and no I/O, so the simulator and the tests with real processes use the same rules.
//
// All times in a history are durations since one arbitrary moment. Nodes are numbered from 0.
package testdelivery

import (
	"fmt"
	"time"
)

// Never is later than every time in a history.
const Never = time.Duration(1 << 61)

// History is everything that was published, everything that clients received, and everything that went wrong.
type History struct {
	Nodes    int
	Messages []Message // in the order of publishing; the index is the message's number
	Clients  []Client
	Failures []Failure

	Rollbacks []Rollback
	Takeovers []Takeover
	Upgrades  []Upgrade

	GapMax   time.Duration // how long after a message, or after the end of a failure, the gap may arrive
	Offline  time.Duration // how long before the close of a connection its node assumes that the client was offline
	DelayMax time.Duration // of a message whose own nodes work; 0 if the history's clock cannot show that
}

// Name is a user or a group. The zero Name is everyone.
type Name struct {
	kind byte
	id   uint64
}

// User returns the name of a user.
func User(id uint64) Name { return Name{'u', id} }

// Group returns the name of a group.
func Group(id uint64) Name { return Name{'g', id} }

func (n Name) isUser() bool     { return n.kind == 'u' }
func (n Name) isEveryone() bool { return n.kind == 0 }

func (n Name) String() string {
	if n.isEveryone() {
		return "everyone"
	}
	return fmt.Sprintf("%c%d", n.kind, n.id)
}

// Outcome is the response to a request.
type Outcome string

// The outcomes.
const (
	Unknown Outcome = ""        // no response, or an error
	Partial Outcome = "partial" // accepted, but a node was not reached; binding unless the entry node stops
	Success Outcome = "success"
)

// Request is a call of a back end, including its retries.
type Request struct {
	Entries        []int // the node of each attempt
	Sent, Answered time.Duration
	Outcome        Outcome
}

func (r *Request) retried() bool { return len(r.Entries) > 1 }

// Message is a published message.
type Message struct {
	Request
	Publisher int // the messages of one publisher to one name must arrive in order
	To        []Name
	Stored    bool
	Owners    []int // the nodes that have got it from an entry node, if the history can tell
	Unordered bool  // an attempt may still have been under way when the publisher continued
}

func (m *Message) String() string {
	return fmt.Sprintf("to %v through the nodes %v from %v to %v, stored %t, outcome %q", m.To, m.Entries, m.Sent, m.Answered, m.Stored, m.Outcome)
}

// Client is a device with one connection at a time.
type Client struct {
	Names       []Name // its user and groups
	Replayed    []Name // the names for which it keeps a position
	Connections []Connection

	// Moved says that the user was moved to another shard than their groups. The move and each later resume cause a
	// gap, and the groups' stored messages are not replayed.
	Moved bool
}

// Connection lasts from the confirmation of its subscriptions until the client sees it close. Both can be Never.
type Connection struct {
	Node     int
	From, To time.Duration
	Resumed  bool // the client sent a position
	Shared   bool // the node has had an earlier connection of the user, which may belong to another client
	Frames   []Frame

	Unpositioned []Name // the groups of Client.Replayed for which the client had no position
}

// Frame is a message or a gap, as a client received it.
type Frame struct {
	At      time.Duration
	Message int
	Gap     bool
	Name    Name // of a gap; zero for a gap of the whole connection
}

// Failure is a time in which a node did not work or could not reach the others. A live upgrade is no failure.
type Failure struct {
	Node     int
	From, To time.Duration
	Stopped  bool // the node lost its memory
	Long     bool // the nodes may no longer know which names the node has missed
}

// Takeover is a time in which nodes can disagree about the owners, because they notice a failure or its end.
type Takeover struct{ From, To time.Duration }

// Upgrade is a time in which a node has changed its process without closing connections.
type Upgrade struct {
	Node     int
	From, To time.Duration
}

func (f *Failure) overlaps(from, to time.Duration) bool { return f.From <= to && from <= f.To }
