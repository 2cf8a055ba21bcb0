package recent

import (
	"sync"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// record is a log without its entries. It has 112 bytes and no pointers.
type record struct {
	base Position // before the first entry
	head Index    // of the last message
	// former turns the positions from before a user's last adoption into the present ones, or is 0. A client may have
	// got one while the log was searching, or from a log that was apart from the others.
	former Position
	// changed is when a group last had a message, or may have had one, in µs since 1970. For a user it is when the
	// positions began. See unchanged.go.
	changed int64
	// baseChanged is changed without the entries, or later. For a user it is like changed, but only for the positions
	// that this node has issued.
	baseChanged int64
	// basePublished is slab.Meta.Published of the message that leads to base, or 0 if that is not known.
	basePublished int64
	heldFor       uint64 // a bit for each node whose standby this is
	bytes         int64  // of the messages
	turn          int64  // of the last join or leave frame; see NextTurn

	block              slab.Ref // has capacity entries, of which those in [from, to) are in use
	capacity, from, to uint32

	id      uint32 // tells the logs of one row apart; 0 if the name has no log
	version uint32 // changes when an index comes to mean another message

	// Readings of the millisecond clock. The last two are 0 for never.
	leftAt    uint32 // when the log last lost a receiver or a holder. With isUsed: when it got its first receiver
	evictedAt uint32 // of the newest message that was dropped for lack of space
	localAt   uint32 // of the last local message

	state  state
	agreed bool // the positions are those of the name's other logs
	flags  flags
}

// state is described in the package comment.
type state uint8

const (
	idle state = iota
	held
	active
	states
)

type flags uint16

const (
	isUsed        flags = 1 << iota // the log has a receiver
	hasOlder                        // some receivers are older than leftAt says
	hasSeveral                      // the user has had more than one connection since leftAt
	isShared                        // the user may have a further client that is away
	isAwaited                       // a node has failed or stopped, and its clients may come here
	isTouched                       // the log has had a message or a loss
	isSpoiled                       // a message from after leftAt is gone
	isPartial                       // another node has older messages
	hasCopies                       // some entries may be repeated; see entry.repeats
	beganAlone                      // no other node has been asked for its positions
	isAdopted                       // the positions are from another log
	isUnseen                        // of a user: neither a client nor another node has its positions yet
	hasDropped                      // see Log.NoteDrops
	isUnconfirmed                   // of a group: its messages may not reach this node yet; see Log.Confirm
	isUnissued                      // of a user: this node has never issued these positions, not even from an earlier log
)

func (r *record) is(f flags) bool { return r.flags&f != 0 }

func (r *record) mark(f flags, on bool) {
	r.flags &^= f
	if on {
		r.flags |= f
	}
}

// entry is a message of a log. It has 24 bytes.
type entry struct {
	pos Position // after the message
	msg slab.Ref
	at  uint32 // ms clock
	// order tells apart the messages of one millisecond, in all logs. It is 0 for a message from another process.
	order uint32
	// repeats is set for a copy from another node that no receiver here lacks. After a failure, its entry node may send
	// the message again, and this node has no other way to recognize it.
	repeats bool
}

const (
	entrySize = int(unsafe.Sizeof(entry{}))
	// entryCost is added to a message's bytes for its head and its entry.
	entryCost = 64
)

// stripe is the lock of the logs whose rows have the same remainder.
type stripe struct {
	mu       sync.Mutex
	searches map[nametable.Row]*search
}

const stripes = 256

// Log refers to the recent messages of one name. The zero value stands for no log. Its methods are safe for concurrent
// use, also after the log was dropped.
type Log struct {
	shelf *Shelf
	row   nametable.Row
	id    uint32
}

// Exists reports whether the value refers to a log.
func (log Log) Exists() bool { return log.shelf != nil }

// Row returns the argument for Shelf.InUse.
func (log Log) Row() nametable.Row { return log.row }

func (log Log) stripe() *stripe { return &log.shelf.stripes[log.row%stripes] }

// locked is a log between lock and unlock. The holder must not lock another log meanwhile.
type locked struct {
	*record
	shelf   *Shelf
	set     *Set
	stripe  *stripe
	row     nametable.Row
	ofUsers bool
	gone    bool // the log was dropped, and the record is a blank
}

func (log Log) lock() locked {
	s := log.shelf
	l := locked{record: &s.records[log.row], shelf: s, set: s.set, stripe: log.stripe(), row: log.row, ofUsers: s.ofUsers}
	l.stripe.mu.Lock()
	if l.id != log.id {
		l.record, l.gone = &record{head: firstIndex}, true
	}
	return l
}

func (l locked) unlock() { l.stripe.mu.Unlock() }

func (l locked) name() Name { return Name{l.ofUsers, l.shelf.table.Name(l.row)} }

// entries returns the messages, oldest first. The last one has the index head.
func (l locked) entries() []entry { return l.space(l.block, l.capacity)[l.from:l.to] }

func (l locked) space(block slab.Ref, capacity uint32) []entry {
	if block == 0 {
		return nil
	}
	return unsafe.Slice((*entry)(unsafe.Pointer(&l.set.blocks.Bytes(block, entrySize)[0])), capacity)
}

func (l locked) len() int { return int(l.to - l.from) }

// first returns the index before the oldest entry.
func (l locked) first() Index { return l.head - Index(l.len()) }

// entryAt needs an index after first, up to head.
func (l locked) entryAt(i Index) *entry { return &l.entries()[i-l.first()-1] }

// positionAt returns the position after a message, which must be from first to head.
func (l locked) positionAt(i Index) Position {
	if i == l.first() {
		return l.base
	}
	return l.entryAt(i).pos
}

func (l locked) position() Position { return l.positionAt(l.head) }

// reserve makes space for entries before and after the present ones. It returns false if the memory is used up.
func (l locked) reserve(before, after int) bool {
	if int(l.from) >= before && int(l.capacity-l.to) >= after {
		return true
	}
	need := before + l.len() + after
	capacity := min(need+1+need/2, slab.BlockMax/entrySize)
	l.set.blocksMu.Lock()
	defer l.set.blocksMu.Unlock()
	block, ok := l.set.blocks.Alloc(max(need, capacity) * entrySize)
	if !ok {
		return false
	}
	n := copy(l.space(block, uint32(capacity))[before:], l.entries())
	if l.block == 0 {
		l.shelf.filled.Add(1)
	} else {
		l.set.blocks.Free(l.block)
	}
	l.block, l.capacity, l.from, l.to = block, uint32(capacity), uint32(before), uint32(before+n)
	return true
}

// push adds the newest entry, and takes over a reference to its message. It needs space from reserve.
func (l locked) push(e entry) {
	l.to++
	l.head++
	*l.entryAt(l.head) = e
	l.account(l.cost(e.msg))
}

// pushOlder is like push for the entries before the oldest one, which follow the position base.
func (l locked) pushOlder(older []entry, base Position) {
	l.from -= uint32(len(older))
	copy(l.entries(), older)
	l.base, l.basePublished = base, 0
	for _, e := range older {
		l.account(l.cost(e.msg))
	}
}

func (l locked) dropOldest() {
	e := l.entries()[0]
	l.base, l.basePublished, l.baseChanged = e.pos, l.set.Messages.Meta(e.msg).Published, l.changed
	l.account(-l.cost(e.msg))
	l.set.Messages.Release(e.msg)
	l.from++
	if l.from < l.to {
		return
	}
	l.set.blocksMu.Lock()
	defer l.set.blocksMu.Unlock()
	l.set.blocks.Free(l.block)
	l.shelf.filled.Add(-1)
	l.block, l.capacity, l.from, l.to = 0, 0, 0, 0
	l.mark(hasCopies, false)
}

func (l locked) dropAll() {
	for l.len() > 0 {
		l.dropOldest()
	}
}

func (l locked) cost(msg slab.Ref) int64 { return int64(l.set.Messages.Meta(msg).Len) + entryCost }

func (l locked) account(n int64) {
	l.bytes += n
	l.shelf.bytes.Add(n)
	if l.state != active {
		l.shelf.heldBytes.Add(n)
	}
	l.noteChange()
}
