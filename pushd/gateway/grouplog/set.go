// Package grouplog keeps the recent ordinary messages of groups, so that a member can resume exactly.
// A group has a log on a gateway from its first resumable subscription there until replay.ttl after
// its last member has left. The messages are outside the Go heap and shared with the queues.
//
// A position is valid on every gateway that has had the same messages (position.go). A new log takes
// its positions from the group's other gateways, and copies their messages on demand (search.go).
// Whenever logs differ, a position is not found and the client gets a gap.
//
// The alternative to such a position would be a sequence number that the owner assigns. But then all nodes would have
// to agree on the owner, and every disagreement would cause a gap. As it is, moving a partition needs no extra work.
// If a message loss is reported, the gateway empties the log and fetches the position again.
//
// A message's position is the same for all recipients, so it is encoded once, in the shared part of the frame. The
// node therefore needs no per-connection state for a member that is up to date (session/position/group_log.go).
package grouplog

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Broadcasts is the name of the log of the messages to everyone. Once it is open, it lasts as long as the node.
const Broadcasts = ""

// Config is what New needs.
type Config struct {
	Loops       int
	Messages    *slab.Messages
	Clock       func() uint32 // the node's wrapping millisecond clock
	Nanos       func() int64  // the same clock in ns; needed only with peers
	MessagesMax *knob.Int     // per group
	BytesMax    *knob.Int     // per node
	GroupsMax   *knob.Int     // with members; as many again may have a log without members
	TTL         *knob.Duration
}

// Set is the logs of a node. It is safe for concurrent use.
type Set struct {
	Config
	// Copied is told of each message from another gateway's log, before the search that copied it ends. at is on
	// Config.Clock. A member that joined less than safe ago cannot have lost the message to a failure.
	// Copied may be nil, and must be set before SetPeers.
	Copied func(group string, tail []byte, at uint32, safe time.Duration)
	// GroupIsNewer reports whether all members of a group have joined less than age ago. The same rules apply to it.
	GroupIsNewer func(group string, age time.Duration) bool

	peers atomic.Pointer[Peers]
	count atomic.Int64
	bytes atomic.Int64

	sizes   sizeClasses
	changes handover.Changes

	mu   sync.RWMutex
	logs map[string]*Log
}

// New returns a set without logs.
func New(c Config) *Set { return &Set{Config: c, logs: map[string]*Log{}} }

// Len returns the number of logs.
func (s *Set) Len() int64 { return s.count.Load() }

// Bytes returns the size of all logged messages.
func (s *Set) Bytes() int64 { return s.bytes.Load() }

// Of returns the log of a group, or nil.
func (s *Set) Of(group []byte) *Log {
	if s.count.Load() == 0 {
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.logs[string(group)]
}

// Open returns the log of a group, and creates it if necessary. It returns nil if there are too many.
func (s *Set) Open(group string) *Log { return s.open(group, 2*s.GroupsMax.Get()) }

func (s *Set) open(group string, limit int64) *Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.logs[group]
	if l == nil && int64(len(s.logs)) < limit {
		l = &Log{set: s, name: group, base: Position(rand.Uint64()), head: firstIndex, walked: slices.Repeat([]Index{firstIndex}, s.Loops)}
		s.logs[group] = l
		s.count.Add(1)
	}
	if l != nil {
		l.mu.Lock()
		l.used = s.Clock()
		l.changed()
		l.mu.Unlock()
	}
	return l
}

// Append adds a message to the log of a group, if there is one. It takes over the caller's reference,
// and returns the message to send in its place. mark names the message on all nodes that get it, or is Local.
func (s *Set) Append(group []byte, msg slab.Ref, mark uint64) (slab.Ref, Tag) {
	l := s.Of(group)
	if l == nil {
		return msg, 0
	}
	defer s.enforceBytesMax()
	return l.append(msg, mark)
}

// Joined notes that a loop has its first member of a group. It must not run together with Append.
func (s *Set) Joined(group string, loop int) {
	if l := s.Of([]byte(group)); l != nil {
		l.mu.Lock()
		l.walked[loop] = l.head
		l.mu.Unlock()
	}
}

// Left notes that the last member of a group has left.
func (s *Set) Left(group string) {
	if l := s.Of([]byte(group)); l != nil {
		l.mu.Lock()
		l.used = s.Clock()
		l.changed()
		l.mu.Unlock()
	}
}

// Interrupt notes that this node may lack a message of a group, or of any group if the name is empty.
func (s *Set) Interrupt(group []byte) {
	logs := []*Log{s.Of(group)}
	if len(group) == 0 {
		logs = s.all()
	}
	for _, l := range logs {
		if l != nil {
			l.Interrupt()
		}
	}
}

func (s *Set) all() []*Log {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.logs))
}

// Names returns the groups that have a log.
func (s *Set) Names() (names []string) {
	for _, l := range s.all() {
		names = append(names, l.name)
	}
	return names
}

// Expire drops old messages, and has interrupted logs find their positions again. It returns the
// groups whose logs may be unused; see Drop. Call it about once a second.
func (s *Set) Expire() (unused []string) {
	ttl := s.TTL.Get().Milliseconds()
	for _, l := range s.all() {
		l.mu.Lock()
		now := s.Clock()
		for len(l.entries) > 0 && int64(now-l.entries[0].at) >= ttl {
			l.dropOldest()
		}
		l.trim()
		l.imported.expire(now)
		lost := !l.agreed && !l.searching
		if int64(now-l.used) >= ttl {
			unused, l.used = append(unused, l.name), now
		}
		if l.mu.Unlock(); lost {
			l.Search(nil, func() {})
		}
	}
	s.enforceBytesMax()
	return unused
}

// Drop ends the log of a group. The group must have no members, and must not gain one meanwhile.
func (s *Set) Drop(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.logs[group]; l != nil {
		delete(s.logs, group)
		s.count.Add(-1)
		l.mu.Lock()
		l.interrupt()
		l.dropped = true
		l.mu.Unlock()
	}
}

// Close releases all messages.
func (s *Set) Close() {
	for _, name := range s.Names() {
		s.Drop(name)
	}
}
