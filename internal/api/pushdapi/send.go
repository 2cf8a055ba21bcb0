package pushdapi

import (
	"encoding/json"
	"time"
)

// Send is the body of POST /v1/send and one line of POST /v1/publish; for
// POST /v1/broadcast User and Users stay empty.
type Send struct {
	User  string          `json:"user,omitempty"`
	Users []string        `json:"users,omitempty"`
	Group string          `json:"group,omitempty"`
	Data  json.RawMessage `json:"data"`
	ID    string          `json:"id,omitempty"`
	Class string          `json:"class,omitempty"`
	TTL   Duration        `json:"ttl,omitempty"`
	Key   string          `json:"key,omitempty"`

	AckTimeout Duration `json:"ack_timeout,omitempty"` // until the event unacked
	EventTime  int64    `json:"event_time,omitempty"`  // when the event happened, in milliseconds since 1970

	Groups []string `json:"groups,omitzero"` // an empty list is sent, and refused, so that it cannot mean everybody
	Event  string   `json:"event,omitempty"`
	From   string   `json:"from,omitempty"`
	Except string   `json:"except,omitempty"` // the connection to leave out, as EPOCH/CONN
	Retain bool     `json:"retain,omitempty"` // keep it as the group's last value

	Replace bool `json:"replace,omitempty"` // change the stored message with this ID

	// The fields of a chunk of the streamed answer with this ID.
	Append     bool `json:"append,omitempty"`
	Done       bool `json:"done,omitempty"`
	Incomplete bool `json:"incomplete,omitempty"`
	Chunk      int  `json:"chunk,omitempty"` // its number, from 1
}

// Result counts what became of a send, per connection.
type Result struct {
	Delivered uint64            `json:"delivered"`        // in a connection's queue or socket
	Stored    uint64            `json:"stored,omitempty"` // in the inboxes of users, who have them or get them when they come
	Seq       uint64            `json:"seq,omitempty"`    // of the one message that was stored, or was there before: its place in the inbox
	Absent    uint64            `json:"absent,omitempty"` // users without a connection
	Kept      uint64            `json:"kept,omitempty"`   // of them, held in the replay ring of a user just gone
	Dropped   map[string]uint64 `json:"dropped,omitempty"`
	Pending   uint64            `json:"pending,omitempty"` // not decided within the wait
}

// Add adds the counts of another answer.
func (r *Result) Add(o *Result) {
	r.Delivered += o.Delivered
	r.Stored += o.Stored
	r.Absent += o.Absent
	r.Kept += o.Kept
	r.Pending += o.Pending
	for reason, n := range o.Dropped {
		if r.Dropped == nil {
			r.Dropped = map[string]uint64{}
		}
		r.Dropped[reason] += n
	}
}

// PublishResult is one line answered on POST /v1/publish: counts since the
// line before, or, with ?results=each, of one line.
type PublishResult struct {
	Lines uint64 `json:"lines,omitempty"`
	Line  uint64 `json:"line,omitempty"` // with results=each, or of a line that was refused: 1-based
	ID    string `json:"id,omitempty"`
	Result
	Code  string `json:"code,omitempty"`  // of a line that was refused, or "store" with done: one stable word
	Error string `json:"error,omitempty"` // why a line was refused or not stored; with done: why the request is incomplete
	Done  bool   `json:"done,omitempty"`  // last line; counts are of the whole stream

	// Isolated says, with results=each, that the message is unreachable because this node is cut off from most others.
	Isolated bool `json:"isolated,omitempty"`
}

// UserInfo is the answer to GET /v1/users/{u}.
type UserInfo struct {
	User     string     `json:"user"`
	Node     string     `json:"node,omitempty"` // that Sessions, Replay and DroppedBy are of
	Online   bool       `json:"online"`         // on any node
	Sessions []UserConn `json:"sessions"`
	// Unanswered counts connections of which nothing is known but that they are
	// registered: their loop was too busy to tell.
	Unanswered int `json:"unanswered,omitempty"`
	Replay     int `json:"replay"` // messages held for resumption
	// Standby is the node that holds the second copy of the user's replay buffer.
	Standby string `json:"standby,omitempty"`
	// BarredSeconds is how long the user is still to stay away.
	BarredSeconds float64 `json:"barred_seconds,omitempty"`
	// Revocations are those that have not been lifted, the latest first.
	Revocations []Revocation `json:"revocations,omitempty"`
	// DroppedBy counts messages to the user that were dropped before they were
	// routed to a connection, by reason, as long as the node remembers.
	DroppedBy map[string]uint64 `json:"dropped_by,omitempty"`
	// Report is the latest failure that the user's clients have reported to the node in the last 10 minutes.
	Report *Report `json:"report,omitempty"`
	// Elsewhere is the same of other nodes that know the user.
	Elsewhere       []UserInfo `json:"elsewhere,omitempty"`
	UnansweredNodes []string   `json:"unanswered_nodes,omitempty"` // of which nothing is known now
}

// IsKnown reports whether the node has anything to say about the user.
func (u *UserInfo) IsKnown() bool {
	return u.Online || u.Replay > 0 || u.Standby != "" || len(u.DroppedBy) > 0 || u.Report != nil
}

// Connections counts the user's connections to the nodes that have responded. A user who is online has none between
// two long polls.
func (u *UserInfo) Connections() int {
	count := len(u.Sessions) + u.Unanswered
	for i := range u.Elsewhere {
		count += u.Elsewhere[i].Connections()
	}
	return count
}

// History is the answer to GET /v1/groups/{group}/messages and /v1/users/{u}/messages.
type History struct {
	Count    int64             `json:"count"`            // messages behind the position asked for
	Messages []json.RawMessage `json:"messages"`         // the oldest of them first, each with seq, id and data
	More     bool              `json:"more,omitempty"`   // ask again with the last seq
	Missed   bool              `json:"missed,omitempty"` // something before them is not kept any more
	Parked   int64             `json:"parked,omitempty"` // messages that were given up since the user's last acknowledgement
}

// Inboxes is the answer to GET /v1/inbox: what is stored for users who have not
// acknowledged it.
type Inboxes struct {
	Users   int64      `json:"users"`
	Waiting int64      `json:"waiting"` // messages
	Bytes   int64      `json:"bytes"`
	Parked  int64      `json:"parked"`
	Top     []InboxRow `json:"top"` // the users with the most waiting messages
	// Next is set if the store has further pages. The other fields cover only this page.
	Next string `json:"next,omitempty"`
}

// InboxRow is one user of Inboxes.
type InboxRow struct {
	User    string    `json:"user"`
	Waiting int64     `json:"waiting"`
	Bytes   int64     `json:"bytes"`
	Oldest  time.Time `json:"oldest,omitzero"` // of those that wait
	Tries   int64     `json:"tries"`           // how often they were sent and not acknowledged
	Parked  int64     `json:"parked"`          // messages that were given up after inbox.tries_max of them
}

// Follows is the answer to the calls below /v1/users/{u}/groups.
type Follows struct {
	Groups []string `json:"groups"` // that the user follows, wherever it connects
	// UnansweredNodes may not have applied a change yet.
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}

// Members is the answer to GET /v1/groups/{group}/members: who is in a group by
// connections that the fleet holds now.
type Members struct {
	Group       string   `json:"group"`
	Count       int      `json:"count"`       // users
	Connections int      `json:"connections"` // of them all
	Members     []Member `json:"members"`     // by name
	More        bool     `json:"more,omitempty"`
	// UnansweredNodes are not counted.
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}

// Member is a user in a group.
type Member struct {
	User        string `json:"user"`
	Connections int    `json:"connections"`
}

// Moved is the answer to PUT and DELETE /v1/groups/{group}/members/{user}.
type Moved struct {
	Connections int    `json:"connections"`          // that have joined or left; those of later follow them
	Unanswered  int    `json:"unanswered,omitempty"` // whose loop is busy: they do as soon as it gets to it
	Refused     string `json:"refused,omitempty"`    // why others do not
	// UnansweredNodes may not have heard of it: repeat the call.
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}
