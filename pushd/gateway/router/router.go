// Package router maps users and groups to their connections, and keeps their logs (package recent).
// The state of users and groups is outside the Go heap and has no pointers.
//
// A connection keeps one Link, the head of the list of its users; only the
// loop that owns the connection changes that list, everybody may read it.
package router

import (
	"errors"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/gateway/answers"
	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/roster"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

const (
	shardBits = 6
	shards    = 1 << shardBits
)

// What a login can be refused for.
var (
	ErrName     = errors.New("a user name must have 1 to 255 bytes; use a shorter name")
	ErrUsers    = errors.New("too many users on this connection; log one out first or raise the knob conn.users_max")
	ErrSessions = errors.New("too many connections for this user; close one first or raise the knob user.sessions_max")
	ErrFull     = errors.New("the user table is full; start the node with a larger capacity")
)

// Config is what New needs.
type Config struct {
	// UsersMax is how many users the table can hold, at most 64 million. Only
	// address space is reserved for it. 0 is 4 million.
	UsersMax int
	Loops    int // of the node, at most push.LoopMax+1
	Messages *slab.Messages
	Knobs    Knobs
	// Revocations is the node's record. If it is nil, the router keeps one in memory.
	Revocations *revocation.Record
	Presence    []string      // patterns of groups whose members are told who comes and goes
	Clock       func() uint32 // the node's wrapping millisecond clock
	Nanos       func() int64  // the same clock in ns; needed only in a fleet
	// Known is told when a user or group gets its first receiver, and when it loses its last; it may be nil. It must not
	// wait, nor call the router.
	Known func(group bool, name []byte, known bool)
	// Share is told of users who are or were logged in on a connection with another user; it may be nil. If done is
	// not nil, it must be called once the other nodes keep the order of these users' messages. Share must not wait.
	Share func(users []string, done func())
	// Turn is told when a user gets its first connection or a group its first member,
	// and when the last one is gone; the same holds for it.
	Turn func(group bool, name []byte, there bool)
	// MemberTurn is like Turn for the connections of a member of a presence group.
	MemberTurn func(group, member string, there bool)
}

// Router is the register of one node. All its methods may be called from any
// goroutine.
type Router struct {
	Aliases Aliases
	Groups
	Revocations *revocation.Record
	Presence    Presence
	Rosters     *roster.Table
	Retained    *retained.Store
	Answers     *answers.Table

	// Static after construction.
	knobs Knobs
	known func(group bool, name []byte, known bool)
	share func(users []string, done func())
	turn  func(group bool, name []byte, there bool)
	seed  maphash.Seed // per router, so that nobody can aim names at one slot
	mem   *slab.Mapping

	shards  [shards]shard
	polls   []pollNotes // by loop
	ending  atomic.Bool
	copying atomic.Bool // neither process of an upgrade lets a log expire during the copy
}

// Counts is how much a router holds.
type Counts struct {
	Users    int64 // with at least one session
	Links    int64 // user-session pairs
	LogBytes int64 // of the messages in the logs; a message in two logs counts twice
	Groups   int64
}

// New makes an empty router.
func New(c Config) (*Router, error) {
	if c.UsersMax <= 0 {
		c.UsersMax = 4 << 20
	}
	r := &Router{knobs: c.Knobs, known: c.Known, share: c.Share, turn: c.Turn, seed: maphash.MakeSeed()}
	groups, err := nametable.New("groups")
	if err != nil {
		return nil, err
	}
	r.Groups.init(groups, max(1, c.Loops), c.Knobs.GroupsMax)
	r.Groups.known, r.Groups.turn = c.Known, c.Turn
	r.polls = make([]pollNotes, r.loops)
	k := &c.Knobs
	r.Logs, err = recent.New(recent.Config{Loops: r.loops, Table: groups, Messages: c.Messages, Clock: c.Clock, Nanos: c.Nanos,
		OfUsers:   recent.Limits{Messages: k.ReplayMessages, Bytes: replayBudget{k.ReplayBytes, c.Messages}},
		OfGroups:  recent.Limits{Messages: k.LogMessages, Bytes: replayBudget{k.LogBytes, c.Messages}},
		GroupsMax: k.GroupsMax, PositionBytes: k.PositionBytes, TTL: k.ReplayTTL, PositionTTL: k.PositionTTL, GroupIsNewer: r.GroupIsNewer})
	if err != nil {
		return nil, errors.Join(err, groups.Close())
	}
	r.Presence.init(c.Presence, c.Knobs)
	r.Presence.turn = c.MemberTurn
	r.Rosters, r.Retained = roster.New(), retained.New(c.Knobs.RetainBytes)
	r.Revocations = c.Revocations
	if r.Revocations == nil {
		r.Revocations, _ = revocation.Open(revocation.Config{Knobs: c.Knobs.Revocations}) // fails only with a file
	}
	r.Retained.Deleted = r.Revocations.HidesTail
	r.Answers = answers.New(answers.Config{Knobs: k.Answers, Deleted: r.Revocations.HidesTail, LatestDeletion: r.Revocations.Latest,
		Changed: func(group string) {
			if c.Known != nil {
				c.Known(true, []byte(group), true)
			}
		}})
	n := shardUsers(min(c.UsersMax, 64<<20))
	if r.mem, err = slab.Map("router", shards*space(n)); err != nil {
		return nil, errors.Join(err, r.Logs.Close(), groups.Close())
	}
	for i := range r.shards {
		r.shards[i].open(r, r.mem, uint32(i), n)
	}
	return r, nil
}

// Close gives the memory back. Nothing may be called afterwards.
func (r *Router) Close() error {
	return errors.Join(r.Logs.Close(), r.table.Close(), r.mem.Close())
}

// Counts locks each shard in turn; the sums are of slightly different moments.
func (r *Router) Counts() Counts {
	c := Counts{LogBytes: r.Logs.Bytes(), Groups: r.Groups.Len()}
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		c.Users += int64(s.userFree.Live())
		c.Links += int64(s.sessions)
		s.mu.Unlock()
	}
	return c
}

// MemoryBytes returns the bytes of the users and groups that exist in memory.
func (r *Router) MemoryBytes() int64 {
	n, err := r.mem.Used()
	if err != nil {
		return 0
	}
	return n + r.table.MemoryBytes() + r.Logs.MemoryBytes()
}

// lookup uses the high bits of the hash for the shard and leaves the low ones
// for the place in its table.
func (r *Router) lookup(user []byte) (s *shard, tag uint32) {
	h := maphash.Bytes(r.seed, user)
	return &r.shards[h>>(64-shardBits)], uint32(h)
}

// Route looks the user up and appends its connections to dst. If the user has a log, the message is added to it; see
// recent.Log.Append.
func (r *Router) Route(user []byte, msg slab.Ref, mark uint64, dst []push.Handle) ([]push.Handle, recent.Added, message.Outcome) {
	s, tag := r.lookup(user)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, user)
	log := s.logOf(u)
	if !log.Exists() && r.Logs.Users.Len() > 0 {
		log = r.Logs.Users.Of(user)
	}
	_, added := log.Append(msg, mark, nil)
	if added.Repeat {
		return dst, added, message.Duplicate
	}
	n := len(dst)
	dst = s.handles(u, dst)
	if len(s.suspended) > 0 {
		dst = s.withoutSuspended(u, dst, n)
	}
	switch {
	case len(dst) > n:
		return dst, added, message.Routed
	case added.Awaited && !r.ending.Load():
		return dst, added, message.Kept
	}
	return dst, added, message.Absent
}

// Keeps tells whether what a resumable user misses from now on is held until it
// comes back.
func (r *Router) Keeps() bool {
	return !r.ending.Load() && r.knobs.ReplayMessages.Get() > 0 && r.knobs.ReplayTTL.Get() > 0
}

// PolicyOf returns what applies to a group.
func (r *Router) PolicyOf(group string) grouppolicy.Policy { return r.knobs.Policies.Of(group) }

// PositionTTL returns how long a client can be absent without a gap.
func (r *Router) PositionTTL() time.Duration { return r.knobs.PositionTTL.Get() }

// End says that the node stops: nobody can come back to what is held.
func (r *Router) End() { r.ending.Store(true) }

// Sessions returns the connections of a user.
func (r *Router) Sessions(user string) []push.Handle { return r.Find([]byte(user), nil) }

// Find appends the connections of a user to dst.
func (r *Router) Find(user []byte, dst []push.Handle) []push.Handle {
	s, tag := r.lookup(user)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, u := s.find(tag, user); u != 0 {
		dst = s.handles(u, dst)
	}
	return dst
}

// Online reports whether a user has a connection.
func (r *Router) Online(user []byte) bool {
	s, tag := r.lookup(user)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, user)
	return u != 0
}

// Knows reports whether a user has a connection, or an active log for a client that comes back.
func (r *Router) Knows(user []byte) bool {
	return r.Online(user) || r.Logs.Users.Of(user).Status().Active
}
