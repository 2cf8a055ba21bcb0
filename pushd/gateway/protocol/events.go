package protocol

import (
	"encoding/json"
	"time"
)

// Event is something that a session tells its client, other than a message. Empty and zero fields are left out.
type Event interface{ event() }

// Hello is the first event.
type Hello struct {
	Conn, Epoch string
	Heartbeat   time.Duration // the longest silence
	TTLMS       int64         // until the token ends
	RetryMS     int64         // to wait before reconnecting
	Pos         string
	// Subscribed says for each subscription of the request whether its group was joined. It is nil if
	// the request has none, and empty if the connection was refused.
	Subscribed   []bool
	Refused      map[string][]int // indexes into Subscribed, by error code
	User         string           // for a client that cannot read its token
	Incomplete   bool             // the connection has yet to join the groups that its user follows
	AllPositions bool             // the node has accepted ?gpos=
	Sample       string           // asks the client for a report of its login, which repeats this text
}

// Dropped says that Count of the frames From to To were dropped from the queue.
type Dropped struct {
	From, To, Count uint32
	Reason          string
}

// Gap says that messages after a position may be missing. Pos is the position after them.
type Gap struct {
	After, Pos string
	Reason     string // "" stands for "replay"
}

// GroupGap says that messages to one group may be missing.
type GroupGap struct{ Reason, Group, GroupPos string }

// GroupPosition gives the position from which to resume a group, and the connection's position.
type GroupPosition struct{ Group, GroupPos, Pos string }

// Ping is a heartbeat that scripts can see. It may bring a new interval or a position.
type Ping struct {
	Heartbeat  time.Duration
	Pos        string
	Incomplete bool // a poll ends although the store may have messages for it
}

// Drain asks the client to connect elsewhere.
type Drain struct {
	After time.Duration
	URLs  []string
}

// OK says that a command has succeeded. The other fields follow a login or logout.
type OK struct {
	Ref   json.RawMessage
	TTLMS int64
	Lost
}

// Lost is what a login or logout has taken from a connection, beside the user that a logout names.
type Lost struct {
	Groups []string // left
	Users  []string // logged out
}

// Refused says that a command or a part of the request has failed.
type Refused struct {
	Ref           json.RawMessage
	Code, Message string
	Reason        string // a more exact cause than Code
	RetryMS       int64  // when a client that was refused is to connect again; 0 says nothing
}

// Pong answers a ping command.
type Pong struct{ Ref json.RawMessage }

func (Hello) event()         {}
func (Dropped) event()       {}
func (Gap) event()           {}
func (GroupGap) event()      {}
func (GroupPosition) event() {}
func (Ping) event()          {}
func (Drain) event()         {}
func (OK) event()            {}
func (Refused) event()       {}
func (Pong) event()          {}
