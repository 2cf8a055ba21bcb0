package backend

import (
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"
)

// Coverage says where a response may be incomplete. Repeat a change if UnansweredNodes is not empty.
type Coverage struct {
	Unanswered      int      `json:"unanswered"`       // connections that were too busy to respond
	UnansweredNodes []string `json:"unanswered_nodes"` // nodes that did not respond within a second
}

// Followed lists the groups to which a user has a durable subscription after a change.
type Followed struct {
	Coverage
	Groups []string `json:"groups"`
}

// Deletion selects messages. Set one of User, Group and Prefix, and one of ID, Seq and All.
type Deletion struct {
	User   string `json:"user,omitempty"`
	Group  string `json:"group,omitempty"`
	Prefix string `json:"prefix,omitempty"` // of users and groups; needs All
	ID     string `json:"id,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
	All    bool   `json:"all,omitempty"`
}

// Erased counts what an erasure has deleted.
type Erased struct {
	Coverage
	Messages int `json:"messages"` // stored messages to the users
	Follows  int `json:"follows"`
}

// Wiped says how far deleted data is gone from the disks.
type Wiped struct {
	Complete bool      `json:"complete"` // for all deletions and erasures so far
	Upto     time.Time `json:"upto"`     // for those up to this time
}

// User is the state of a user.
type User struct {
	Coverage
	Node          string       `json:"node"`
	Online        bool         `json:"online"`   // on any node
	Sessions      []Session    `json:"sessions"` // on Node
	BarredSeconds float64      `json:"barred_seconds"`
	Elsewhere     []User       `json:"elsewhere"`   // the same for the other nodes
	Revocations   []Revocation `json:"revocations"` // the latest first
}

// Online is the result of API.Online.
type Online struct {
	Users           []string `json:"online"`           // in the order of the call
	UnansweredNodes []string `json:"unanswered_nodes"` // may have one of the other users
}

// Revocation is something that a back end has taken from a user. It applies to the tokens that were issued before At.
type Revocation struct {
	Kind  string    `json:"kind"` // ban, login, tokens, group or erasure
	Group string    `json:"group"`
	At    time.Time `json:"at"`
	Until time.Time `json:"until"` // the end of its effect on later tokens, if it has any
}

// Session is a connection of a user.
type Session struct {
	Conn       string   `json:"conn"`
	Proto      string   `json:"proto"`
	AgeSeconds float64  `json:"age_seconds"`
	Groups     []string `json:"groups"`
}

// Kicked counts closed connections.
type Kicked struct {
	Coverage
	Kicked int `json:"kicked"`
}

// Moved counts the connections that have joined or left a group.
type Moved struct {
	Coverage
	Connections int    `json:"connections"`
	Refused     string `json:"refused"` // why other connections have not
}

// Members is a page of a group's users.
type Members struct {
	Coverage
	Count   int      `json:"count"` // of all users in the group
	Members []Member `json:"members"`
	More    bool     `json:"more"` // ask again after the last name
}

// Member is a user in a group.
type Member struct {
	User        string `json:"user"`
	Connections int    `json:"connections"`
}

// Messages is a page of stored messages.
type Messages struct {
	Count    int             `json:"count"` // of all messages after the requested Seq
	Messages []StoredMessage `json:"messages"`
	More     bool            `json:"more"`   // ask again after the last Seq; for a page before a Seq, before the first
	Missed   bool            `json:"missed"` // some messages are no longer retained
}

// StoredMessage is a message in the store.
type StoredMessage struct {
	Seq   uint64          `json:"seq"`
	ID    string          `json:"id"`
	User  string          `json:"user"`
	Group string          `json:"group"`
	Event string          `json:"event"`
	From  string          `json:"from"`
	Data  json.RawMessage `json:"data"`

	Time     int64 `json:"time"` // when it was first stored, in milliseconds since 1970
	Replaced bool  `json:"replaced"`
	Edited   int64 `json:"edited"` // with Replaced: when it was last edited

	Incomplete bool `json:"incomplete"` // it is a streamed answer that was abandoned or cancelled
}

// Job is a message that is sent at a limited rate.
type Job struct {
	ID      string         `json:"id"`
	State   string         `json:"state"` // running, paused, done, cancelled or failed
	Rate    float64        `json:"rate"`
	Users   int            `json:"users"`
	Sent    int            `json:"sent"`
	Result  publish.Result `json:"result"`
	Created time.Time      `json:"created"`
	Error   string         `json:"error"`
}

// JobChange changes the fields that are set.
type JobChange struct {
	State string  `json:"state,omitempty"` // running, paused or cancelled
	Rate  float64 `json:"rate,omitempty"`
}
