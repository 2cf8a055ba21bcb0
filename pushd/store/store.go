// Package store is the front of the message store: the interface Store, with its guarantees, and plain types. The
// packages in this folder implement it, and a call only descends through them:
//
//	shards   picks the shard of a user or group
//	manager  keeps one shard open while its nodes change
//	inbox    assembles the parts of an open shard, such as msglog
//	engine   the embedded NATS server and its files
//
// Package storetest has a Store in memory, and a suite that tests the guarantees on it and on inbox.
package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/message"
)

// Store is a node's access to the message store. Its methods may be called from any goroutine, and only those with a
// context wait. It guarantees:
//
//   - Order. A shard gives all its messages, to users and groups alike, one order. A position in that order is a
//     sequence number. It is valid on every node, and never expires.
//   - Durability. A write that settles without an error is on a majority of the replicas. After an error, the message
//     may or may not be stored, and a repetition with the same ID stores it at most once.
//   - No silent loss. A read returns every message after its position, or sets Batch.Missed or Batch.Rewound.
//   - One delivery. Events.Arrived gets each message for this node once, and in order.
type Store interface {
	Reader
	Writer
}

// Reader is the part of a Store that connections use.
type Reader interface {
	// Read begins to answer a request. It is false if the store cannot take it now: try again.
	Read(Ask) bool
	// Ack records that a user has all messages up to a position. It never lowers the position, and may be lost.
	Ack(user string, seq uint64)
	// Admit records that a user is in groups, for nodes of release 0.9.0. It is false if the store cannot take the admission now: try again.
	Admit(Admission) bool
	// TicketKeys returns the keys of the tickets in positions, of which the first signs. It is nil until the store has been open.
	TicketKeys() []string
	// Paused reports whether a restore or a shrink has paused the store. A restore adds the keys of its backup.
	Paused() bool
	// Last is the position up to which Events.Arrived has been given the messages for this node.
	Last() uint64
	// Began is the position after which Events.Arrived is given them.
	Began() uint64
	// Follows returns the groups that a connected user follows.
	Follows(user string) (groups []string)
	// FollowsKnown reports whether Follows is complete for a connected user.
	FollowsKnown(user string) bool
}

// Admission says that a user may read the messages of groups after a position. An earlier admission to a group stays
// in force until a back end removes the user, or revokes their tokens.
type Admission struct {
	User   string
	Groups []string
	After  []int64 // for each group, the stamp of the latest revocation that the user's tokens have passed; may be nil
	Since  uint64
	// Returning is set if the user may have been in the groups before.
	Returning bool
}

// Rights is what back ends have taken back. Its times are in µs since 1970, and 0 stands for never.
type Rights interface {
	// RightsEnded returns the time of the latest revocation that may have taken a group from a user.
	RightsEnded(user, group string) int64
	// LastMoved returns when a back end last ended a user's follow of a group, removed them, or lifted that removal.
	LastMoved(user, group string) int64
}

// Limit says from where a group may be read.
type Limit struct {
	Group string
	Start
}

// Start is a position after which a client may read a group, even if the store has no follow or addition for it.
type Start struct {
	Since uint64
	Owed  Owed
}

// Owed says whether the client gets a gap if a start withholds a message from it.
type Owed uint8

// The cases.
const (
	OwedAll     Owed = iota // the client may have been in the group
	OwedIfMoved             // only if a back end has interrupted the user's time in the group
	OwedNothing
)

// Writer is the part of a Store that publishers use.
type Writer interface {
	// Write begins to store a message, and Events.Settled reports the outcome. It is false if the
	// store cannot take it now: try again.
	Write(*Write) bool
	// Follow adds groups to a user's follows or removes them, all in one write, and returns all follows.
	// The error is ErrFollows, ErrOtherShard or ErrUnavailable.
	Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error)
	// Following returns the groups that any user follows, with every change that was confirmed before.
	Following(ctx context.Context, user string) ([]string, error)
}

// Events are the calls from a Store to its node. All are required.
type Events struct {
	// Settled reports the outcome of a Write. It must not wait.
	Settled func(ticket uint32, r WriteResult)
	// Arrived is given each stored message that may have a receiver on this node, once and in
	// order. It may wait.
	Arrived func(*Message)
	// Followed reports a change of a user's follows. It must not wait.
	Followed func(FollowChange)
}

// ErrUnavailable is the error of a request that the store did not answer. A write may have
// succeeded all the same.
var ErrUnavailable = errors.New("the message store is not responding")

// ErrPageToken is the error for a survey that continues after a token which the store has not issued.
var ErrPageToken = errors.New(`expected the value of "next" in the previous response`)

// Message is a stored message. One that is passed to a function is valid until the function returns.
type Message struct {
	Group bool // To is a group, not a user
	To    []byte
	Seq   uint64 // position among all stored messages
	Until int64  // ms since 1970 after which it is not sent; 0 means never
	Stamp uint64 // see Write
	Time  int64  // ms since 1970 at which it was stored
	Data  []byte
	// AfterHole says that the store may have deleted an earlier message of the receiver before the node read it.
	AfterHole bool
}

// Write is a message to be stored. The store copies all of it.
type Write struct {
	Group  bool // To is a group, not a user
	To     []byte
	ID     []byte // if not empty, the store keeps only the first message with this ID and receiver
	Until  int64  // see Message
	Stamp  uint64 // when it was published, for package transit; Events.Arrived gets it back
	Data   []byte
	Ticket uint32 // comes back in Events.Settled
	// Done, if not nil, gets the result in place of Events.Settled. It must not wait.
	Done func(WriteResult)
	// RemindAt is the Due of a Reminder that is stored with the message, or 0.
	RemindAt int64
}

// WriteResult is the response to a Write. With an error, the message may or may not be stored.
type WriteResult struct {
	Seq       uint64
	Duplicate bool // the message was stored already, at Seq
	Err       error
}

// Outcome classifies the result.
func (r WriteResult) Outcome() message.Outcome {
	switch {
	case r.Err != nil:
		return message.StoreFailed
	case r.Duplicate:
		return message.Duplicate
	}
	return message.Stored
}

// Ask requests the stored messages of a user or of groups.
type Ask struct {
	Shard Shard // of the subscription; groups of other shards are not read
	To    string
	Group bool     // To is a group
	All   []string // if not nil, read the messages to all these groups instead, in one order
	Look  bool     // the messages are not to be delivered, and count as no delivery attempt
	After uint64   // the client's position
	First bool     // this is the first read from that position: the oldest messages over the byte limit are left out
	// Floor is set if the client has no position. The read then starts after the acknowledgement
	// of To, or after After if that is earlier and not 0.
	Floor bool
	// Limited lists the groups of All that are read only from their start, or from an earlier follow of one of Followers,
	// or admission of one of Users.
	Limited          []Limit
	Followers, Users []string
	// KnowsRestore is set if the client has had its gap for Batch.Restored.
	KnowsRestore bool
	// Uncounted keeps the read from counting as a delivery attempt.
	Uncounted bool
	// Device is a hash of what the node knows about the client. It tells most of a user's devices apart.
	Device uint32
	// Came is Last at the time when a client without a position connected. The client gets the
	// messages after it even if another client has acknowledged them.
	Came uint64
	// Confirmed is a position up to which a Look must be complete, even if the node has not reached it. It may be 0.
	Confirmed uint64
	// Including, unless it is 0, lets a Look end at any position from this one on. That can spare it the round trips to the
	// other replicas.
	Including uint64

	// These fields are for a page of the history of one user or group, in which an edited message has its latest Data and
	// Time, and the Seq of its first version.
	Before uint64 // only earlier messages; 0 is no bound
	Count  int    // at most so many; 0 is the usual number
	Newest bool   // the page ends at Before, and Batch.More says that there are older messages
	ID     string // with Newest: only the newest message with this ID
	// Changes asks for the records as they are delivered instead: each edit and deleted frame at its own position.
	Changes bool

	Got func(*Batch) // called once, from another goroutine
	// Canceled, if not nil, becomes true when the response is no longer needed. The store may then answer ErrCanceled.
	Canceled *atomic.Bool
}

// ErrCanceled is the error of a read that was not executed; see Ask.Canceled.
var ErrCanceled = errors.New("the read was canceled because its connection has closed")

// Values of Ask.Came for a client that connected before the store was open. Positions are far larger.
const (
	CameOnce  = 1 // on an earlier connection: messages that others have acknowledged count as missed
	CameFirst = 2 // on this connection: the client gets all that was stored since the node began
)

// Batch is the response to an Ask.
type Batch struct {
	From     uint64    // the position after which Messages begin
	Messages []Message // oldest first; the receiver may keep them
	Upto     uint64    // without More: no message up to this position is left to be read
	Passed   uint64    // if deleted messages were left out: no message up to this position is left to be read
	Waiting  int64     // the number of messages after From
	Parked   int64     // the messages that were parked since the last acknowledgement or, with a position, by this read
	Expired  int64     // the messages that a Look has left out because their ttl has ended
	More     bool      // there may be messages after the last one
	Lags     bool      // with More: the replica that was read lacks a message up to Ask.Confirmed
	Missed   bool      // a message after From may have been deleted
	Rewound  bool      // the store ends before Ask.After: it was lost or restored. Only From is set, to where to continue
	Restored bool      // with Rewound: the position is from before the restore of a backup, and From applies only to this request
	Err      error
}

// FollowsMax limits the groups that a user follows.
const FollowsMax = 256

// ErrFollows is the error for one group too many.
var ErrFollows = fmt.Errorf("a user can follow at most %d groups: unfollow some first", FollowsMax)

// FollowChange lists the groups that a user has begun and ceased to follow.
type FollowChange struct {
	User    string
	In, Out []string
	// Late is set if the node may have passed stored messages to In that were for the user.
	Late bool
	// AfterLogin is set if the user's connections were greeted before the node could look up In.
	AfterLogin bool
}

// GroupsOf returns the name under which Ack and Ask keep a user's position in their groups.
// No user has such a name.
func GroupsOf(user string) string { return "\x00" + user }

// AdmissionsOf returns the name under which a user's admissions are kept beside the acknowledgements.
func AdmissionsOf(user string) string { return "\x00\x00" + user }

// IsAdmissionsOf reports whether AdmissionsOf has made a name.
func IsAdmissionsOf(name string) bool { return strings.HasPrefix(name, "\x00\x00") }

// IsGroupsOf reports whether GroupsOf or AdmissionsOf has made a name.
func IsGroupsOf(name string) bool { return strings.HasPrefix(name, "\x00") }

// UserOf undoes GroupsOf and AdmissionsOf, and returns any other name as it is.
func UserOf(name string) string { return strings.TrimLeft(name, "\x00") }

// Hash is the FNV-1a hash of a name. It is part of the positions that clients hold.
func Hash(name []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range name {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return h
}

// ChangedFollows returns the groups that Writer.Follow adds to a user's follows or removes from them, each once.
func ChangedFollows(follows, groups []string, in bool) (changed []string) {
	for _, group := range groups {
		if in != slices.Contains(follows, group) && !slices.Contains(changed, group) {
			changed = append(changed, group)
		}
	}
	return changed
}
