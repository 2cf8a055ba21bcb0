// Package recent keeps the recent ordinary messages of users, of groups and of broadcasts, so that a client can resume
// exactly. A name has at most one log on a node, and the log has the same positions on every node. A client whose
// position is not found gets a gap.
//
// A position is a random start plus a step for each message (position.go). A new log takes its position from the
// name's other logs, and copies their messages on demand (search.go). So the nodes need not agree on who numbers the
// messages. A node that may have lost a message empties its log, and searches again.
//
// A log is in one of three states:
//
//   - It is active from its first resumable receiver until replay.ttl after its last receiver has left.
//   - It is held while another node has an active log, for which this node is the standby (standby.go).
//   - Otherwise it is idle. It then lasts for replay.position_ttl, or until it has lost a new message (expire.go).
//
// The logs and their messages are outside the Go heap (record.go). Only a search takes memory there.
package recent

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Name is a user or a group. The zero value stands for broadcasts.
type Name struct {
	IsUser bool
	Text   string
}

// Broadcasts is the group whose log has the messages to everyone. Once that log is open, it lasts as long as the node.
const Broadcasts = ""

// Limit is a setting that can change at any time.
type Limit interface{ Get() int64 }

// Limits are those of the users' logs, or of the groups' logs.
type Limits struct {
	Messages Limit // of each log
	Bytes    Limit // of all logs. In a fleet, they may take twice as much, because the node is also a standby
}

// Config is what New needs.
type Config struct {
	Loops    int
	Table    *nametable.Table // of the groups
	Messages *slab.Messages
	Clock    func() uint32 // the node's wrapping millisecond clock
	Nanos    func() int64  // the same clock in ns; needed only with peers

	OfUsers, OfGroups Limits
	GroupsMax         Limit // with members; as many again may have an active log without members
	PositionBytes     Limit // of the idle logs
	TTL, PositionTTL  interface{ Get() time.Duration }

	// GroupIsNewer reports whether all members of a group have joined less than age ago. No log is locked meanwhile.
	GroupIsNewer func(group string, age time.Duration) bool
}

// Set is the logs of a node. It is safe for concurrent use.
type Set struct {
	Config
	Users, Groups Shelf
	// Copied is told of a message from another node's log that no receiver here can lack, before the search that has
	// copied it ends. at is on Config.Clock. Copied may be nil, and must be set before SetPeers.
	Copied func(name Name, tail []byte, at uint32)

	peers   atomic.Pointer[Peers]
	inFleet atomic.Bool

	blocksMu sync.Mutex
	blocks   *slab.Blocks // of entries

	appended  atomic.Uint32 // see entry.order
	lastBirth atomic.Int64  // the latest record.changed of a user's log
	unlogged  atomic.Int64  // record.changed for all groups without a log; only a node without peers knows that
	start     atomic.Uint32 // the first position of the next user's log on a node without peers
	lastTurn  atomic.Int64  // see NextTurn
	turnsFrom atomic.Int64  // earlier turns are those of the previous process

	background background
	idleMax    uint32 // ms for which idle logs fit into Config.PositionBytes; belongs to Expire
}

// Shelf is the logs of all users, or those of all groups.
type Shelf struct {
	set     *Set
	ofUsers bool
	limits  Limits
	table   *nametable.Table

	mu      sync.RWMutex // guards which names have a log; is taken before the lock of a log
	lastID  uint32
	records []record // by row. The lock of its stripe guards a record; its id changes under both locks
	walked  []uint32 // by row and loop; see walk.go
	stripes [stripes]stripe

	counts    [states]atomic.Int64
	bytes     atomic.Int64
	heldBytes atomic.Int64 // of those, the bytes in the logs that are not active
	filled    atomic.Int64 // logs with messages

	expireAt nametable.Row // belongs to Expire
	evicting sync.Mutex
	evictAt  nametable.Row

	changes handover.Changes
}

// entrySpace is the address space for the entries of all logs.
const entrySpace = 32 << 30

// New returns a set without logs.
func New(c Config) (*Set, error) {
	users, err := nametable.New("users")
	if err != nil {
		return nil, err
	}
	blocks, err := slab.NewBlocks("log-entries", entrySpace)
	if err != nil {
		return nil, errors.Join(err, users.Close())
	}
	s := &Set{Config: c, blocks: blocks, idleMax: 1 << 30}
	s.Users = Shelf{set: s, ofUsers: true, limits: c.OfUsers, table: users, records: nametable.Column[record](users, 1)}
	s.Groups = Shelf{set: s, limits: c.OfGroups, table: c.Table, records: nametable.Column[record](c.Table, 1),
		walked: nametable.Column[uint32](c.Table, c.Loops)}
	return s, nil
}

// Close releases all messages, and frees the memory. Config.Table must still be open.
func (s *Set) Close() error {
	for _, shelf := range s.shelves() {
		shelf.each(func(log Log) { log.dropIf(func(locked) bool { return true }) })
	}
	return errors.Join(s.blocks.Close(), s.Users.table.Close())
}

func (s *Set) shelves() [2]*Shelf { return [2]*Shelf{&s.Users, &s.Groups} }

func (s *Set) shelfOf(name Name) *Shelf {
	if name.IsUser {
		return &s.Users
	}
	return &s.Groups
}

// Of returns the log of a name, if there is one.
func (s *Set) Of(name Name) Log { return s.shelfOf(name).Of([]byte(name.Text)) }

// Each calls f with the logs that exist throughout the call, and with some others. It holds no lock meanwhile.
func (s *Set) Each(f func(Log)) {
	s.Users.each(f)
	s.Groups.each(f)
}

// Bytes returns the size of all logged messages. A message in two logs counts twice.
func (s *Set) Bytes() int64 { return s.Users.bytes.Load() + s.Groups.bytes.Load() }

// MemoryBytes returns the memory of the users' table and of all entries, without the messages.
func (s *Set) MemoryBytes() int64 {
	s.blocksMu.Lock()
	defer s.blocksMu.Unlock()
	return s.blocks.Used() + s.Users.table.MemoryBytes()
}

// Len returns the number of logs.
func (s *Shelf) Len() int64 { return s.Active() + s.counts[held].Load() + s.counts[idle].Load() }

// Active returns the number of active logs.
func (s *Shelf) Active() int64 { return s.counts[active].Load() }

// High returns the highest row that has ever had a log.
func (s *Shelf) High() nametable.Row { return s.table.High() }

// Of returns the log of a name, if there is one.
func (s *Shelf) Of(name []byte) Log {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.at(s.table.Find(name))
}

// At returns the log in a row, if there is one.
func (s *Shelf) At(row nametable.Row) Log {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.at(row)
}

// InUse is At without a lock, for a log that has a receiver throughout the call.
func (s *Shelf) InUse(row nametable.Row) Log { return s.at(row) }

func (s *Shelf) at(row nametable.Row) Log {
	if id := s.records[row].id; id != 0 {
		return Log{s, row, id}
	}
	return Log{}
}

func (s *Shelf) each(f func(Log)) {
	for row := range s.table.High() {
		if log := s.At(row + 1); log.Exists() {
			f(log)
		}
	}
}

// ForMessage is Of for a group that is about to get a message.
func (s *Set) ForMessage(group []byte, msg slab.Ref) Log {
	s.Groups.mu.RLock()
	defer s.Groups.mu.RUnlock()
	log := s.Groups.at(s.Table.Find(group))
	if !log.Exists() {
		s.noteUnlogged(s.changeAt(s.Messages.Meta(msg).Published))
	}
	return log
}

func (s *Set) noteUnlogged(at int64) {
	for old := s.unlogged.Load(); old < at && !s.unlogged.CompareAndSwap(old, at); {
		old = s.unlogged.Load()
	}
}

// Open returns the log of a name for a receiver, and creates it if necessary. The log stays until Log.Leave. Open returns
// no log if there are too many. older says that the name has receivers from before this one, which have not opened it.
func (s *Shelf) Open(name string, older bool) Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	log := s.at(s.table.Find([]byte(name)))
	if !log.Exists() && (s.ofUsers || name == Broadcasts || s.Active() < 2*s.set.GroupsMax.Get()) {
		log = s.create(name)
	}
	log.Enter(older)
	return log
}

func (s *Shelf) findOrCreate(name string) Log {
	if log := s.at(s.table.Find([]byte(name))); log.Exists() {
		return log
	}
	return s.create(name)
}

// create returns an idle log, or none if the table is full. The caller holds s.mu.
func (s *Shelf) create(name string) Log {
	row := s.table.Hold([]byte(name))
	if row == 0 {
		return Log{}
	}
	s.lastID = max(1, s.lastID+1)
	s.counts[idle].Add(1)
	log := Log{s, row, s.lastID}
	stripe := log.stripe()
	stripe.mu.Lock()
	s.records[row] = record{id: log.id, head: firstIndex, leftAt: s.set.Clock(), state: idle}
	stripe.mu.Unlock()

	l := log.lock() // nobody else has the log yet
	defer l.unlock()
	l.base = l.wrap(Position(rand.Uint64()))
	l.walkAll()
	l.begin(false)
	if !s.set.inFleet.Load() {
		l.beginAlone()
	}
	l.noteState()
	return log
}

// beginAlone starts a log on a node that sees all messages. A user's positions count from 0 there, or from where
// earlier logs have ended.
func (l locked) beginAlone() {
	l.agreed = true
	l.mark(beganAlone, true)
	if l.ofUsers {
		l.base = Position(l.set.start.Load())
	}
}

// dropIf ends a log if it meets a condition.
func (log Log) dropIf(condition func(locked) bool) {
	s := log.shelf
	s.mu.Lock()
	defer s.mu.Unlock()
	l := log.lock()
	if l.gone || !condition(l) {
		l.unlock()
		return
	}
	if s.ofUsers {
		s.set.RaiseStart(uint32(l.position()) + 1)
	} else {
		s.set.noteUnlogged(l.changed)
	}
	l.dropAll()
	l.noteState()
	s.counts[l.state].Add(-1)
	delete(l.stripe.searches, log.row)
	*l.record = record{}
	l.unlock()
	s.table.Release(log.row)
}
