// Package grouplog keeps the recent ordinary messages of groups, so that a member can resume exactly.
// A group has a log on a gateway from its first resumable subscription there until replay.ttl after
// its last member has left. The messages are outside the Go heap and shared with the queues.
//
// An idle log is only a record in the group table (record.go).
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
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// Broadcasts is the name of the log of the messages to everyone. Once it is open, it lasts as long as the node.
const Broadcasts = ""

// Config is what New needs.
type Config struct {
	Loops       int
	Groups      *grouptable.Table
	Messages    *slab.Messages
	Clock       func() uint32            // the node's wrapping millisecond clock
	Nanos       func() int64             // the same clock in ns; needed only with peers
	MessagesMax *knob.Int                // per group
	BytesMax    interface{ Get() int64 } // per node
	GroupsMax   *knob.Int                // with members; as many again may have a log without members
	// Renumbered is told of a log whose position has changed by anything but a message of the fleet. Ended is told the last
	// position of a log, and Former returns it if the group has had no message since. They may be nil, and must not call the set.
	Renumbered func(group string)
	Ended      func(group string, last Position)
	Former     func(group string) (Position, bool)

	TTL interface{ Get() time.Duration }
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

	appended atomic.Uint32 // see entry.order

	sizes   sizeClasses
	changes handover.Changes

	mu      sync.RWMutex // guards which groups have a log; is taken before the lock of a log
	lastID  uint32
	records []record // by row. The lock of its stripe guards a record; its id changes under both locks
	stripes [stripes]stripe

	unusedMu sync.Mutex  // is taken after the lock of a log
	unused   []unusedLog // about in the order of their last use
}

// unusedLog is a log whose group may have had no members since a time.
type unusedLog struct {
	row   grouptable.Row
	id    uint32
	since uint32
}

// New returns a set without logs.
func New(c Config) *Set {
	s := &Set{Config: c, records: grouptable.Column[record](c.Groups, 1)}
	for i := range s.stripes {
		s.stripes[i].active = map[grouptable.Row]*activeLog{}
	}
	return s
}

// Len returns the number of logs.
func (s *Set) Len() int64 { return s.count.Load() }

// Bytes returns the size of all logged messages.
func (s *Set) Bytes() int64 { return s.bytes.Load() }

// Of returns the log of a group, if there is one.
func (s *Set) Of(group []byte) Log {
	if s.count.Load() == 0 {
		return Log{}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.at(s.Groups.Find(group))
}

// At is Of for a row that the caller holds.
func (s *Set) At(row grouptable.Row) Log {
	if s.count.Load() == 0 {
		return Log{}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.at(row)
}

func (s *Set) at(row grouptable.Row) Log {
	if id := s.records[row].id; id != 0 {
		return Log{s, row, id}
	}
	return Log{}
}

// Open returns the log of a group, and creates it if necessary. It returns no log if there are too many.
func (s *Set) Open(group string) Log { return s.open(group, 2*s.GroupsMax.Get()) }

func (s *Set) open(group string, limit int64) Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	log := s.at(s.Groups.Find([]byte(group)))
	if !log.Exists() {
		return s.create(group, limit)
	}
	l := log.lock()
	defer l.unlock()
	l.noteUse()
	return log
}

func (s *Set) create(group string, limit int64) Log {
	if s.count.Load() >= limit {
		return Log{}
	}
	row := s.Groups.Hold([]byte(group))
	if row == 0 {
		return Log{}
	}
	s.count.Add(1)
	s.lastID = max(1, s.lastID+1)
	log, stripe := Log{s, row, s.lastID}, &s.stripes[row%stripes]
	stripe.mu.Lock()
	s.records[row] = record{id: log.id, base: Position(rand.Uint64()), head: firstIndex}
	stripe.mu.Unlock()
	l := log.lock() // nobody else has the log yet
	defer l.unlock()
	l.agreed = false
	if s.Former != nil {
		if last, ok := s.Former(group); ok {
			l.base = last
		}
	}
	l.noteUse()
	s.awaitUnused(l)
	return log
}

// Interrupt notes that this node may lack a message of a group, or of any group if the name is empty.
func (s *Set) Interrupt(group []byte) {
	if len(group) > 0 {
		s.Of(group).Interrupt()
		return
	}
	for row := range s.Groups.High() {
		s.At(row + 1).Interrupt()
	}
}

// Names returns the groups that have a log.
func (s *Set) Names() []string {
	names := make([]string, 0, s.Len())
	for row := range s.Groups.High() {
		s.mu.RLock()
		if s.at(row + 1).Exists() {
			names = append(names, s.Groups.Name(row+1))
		}
		s.mu.RUnlock()
	}
	return names
}

// Expire drops old messages, and has interrupted logs find their positions again. It returns the groups whose logs may
// be unused; see Drop. Call it about once a second. It does not visit idle logs.
func (s *Set) Expire() (unused []string) {
	ttl := uint32(s.TTL.Get().Milliseconds())
	var logs []Log
	for i := range s.stripes {
		logs = s.activeLogs(i, logs[:0])
		for _, log := range logs {
			if lost := log.expire(ttl); lost {
				log.Search(nil, func() {})
			}
		}
	}
	s.enforceBytesMax()
	for next, ok := s.nextUnused(ttl); ok; next, ok = s.nextUnused(ttl) {
		l := Log{s, next.row, next.id}.lock()
		l.queued = false
		switch {
		case l.dropped:
		case msclock.Since(s.Clock(), l.used) >= ttl:
			unused = append(unused, l.name())
		default:
			s.awaitUnused(l)
		}
		l.unlock()
	}
	return unused
}

// expire drops old messages, and reports whether the log needs a search for its positions.
func (log Log) expire(ttl uint32) (lost bool) {
	l := log.lock()
	defer l.unlock()
	now := l.set.Clock()
	for len(l.entries) > 0 && now-l.entries[0].at >= ttl {
		l.dropOldest()
	}
	l.trim()
	l.imported.expire(now)
	return !l.agreed && !l.searching
}

// awaitUnused makes Expire report a log once it has not been used for the ttl. The caller holds the log's lock.
func (s *Set) awaitUnused(l *activeLog) {
	if l.queued || l.dropped {
		return
	}
	l.queued = true
	s.unusedMu.Lock()
	defer s.unusedMu.Unlock()
	s.unused = append(s.unused, unusedLog{l.row, l.id, l.used})
}

func (s *Set) nextUnused(ttl uint32) (next unusedLog, ok bool) {
	s.unusedMu.Lock()
	defer s.unusedMu.Unlock()
	if len(s.unused) == 0 {
		s.unused = nil // frees the memory of a storm
		return next, false
	}
	next = s.unused[0]
	if msclock.Since(s.Clock(), next.since) < ttl {
		return next, false
	}
	s.unused = s.unused[1:]
	return next, true
}

// Drop ends the log of a group. The group must have no members, and must not gain one meanwhile.
func (s *Set) Drop(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	log := s.at(s.Groups.Find([]byte(group)))
	if !log.Exists() {
		return
	}
	l := log.lock()
	if l.agreed && s.Ended != nil {
		s.Ended(group, l.positionAt(l.head))
	}
	l.interrupt()
	l.dropped = true
	if !l.active {
		l.stripe.spare = nil
	}
	delete(l.stripe.active, log.row)
	last := *l.record
	l.record = &last // for a search that is under way
	s.records[log.row] = record{}
	l.unlock()
	s.count.Add(-1)
	s.Groups.Release(log.row)
}

// Close releases all messages.
func (s *Set) Close() {
	var logs []Log
	for i := range s.stripes {
		logs = s.activeLogs(i, logs)
	}
	for _, log := range logs {
		s.Drop(s.Groups.Name(log.row))
	}
}
