package grouplog

import (
	"container/list"
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Index numbers the messages of one log on one node, without holes. 0 is none.
type Index uint64

// firstIndex leaves room for the older messages that are copied from another gateway.
const firstIndex = 1 << 32

// Tag is an Index in the 32 bits that an item for a loop has left. 0 is a message that is in no log.
type Tag uint32

const tagBit = 1 << 31

type entry struct {
	pos Position // after the message
	msg slab.Ref
	at  uint32 // ms clock
	// order tells apart the messages of one millisecond, in all logs. It is 0 for a message from another process.
	order uint32
}

// Arrival orders the messages of all logs of a node.
type Arrival uint64

func (e entry) arrival() Arrival { return Arrival(e.at)<<32 | Arrival(e.order) }

// Before is right across the wrap of the clock.
func (a Arrival) Before(b Arrival) bool { return int64(a-b) < 0 }

// entryCost is added to a message's bytes for its head and its entry.
const entryCost = 64

// activeLog is a log with everything that its record lacks; see record.go. The lock of its stripe guards it.
type activeLog struct {
	*record
	set    *Set
	stripe *stripe
	row    grouptable.Row

	entries []entry // oldest first; the last one has the index head
	bytes   int64
	// lastDropped is the newest message that has left entries.
	lastDropped struct {
		pos       Position
		published int64
	}
	inClass *list.Element // see sizeClasses, whose lock guards it
	agreed  bool          // the positions are those of the other gateways. Until then, messages carry none
	walked  []Index       // by loop: the last message that the loop has begun to give to its members
	search

	imported imported
}

func (l *activeLog) name() string { return l.set.Groups.Name(l.row) }

func (l *activeLog) first() Index { return l.head - Index(len(l.entries)) }

// positionAt returns the position after a message, which must be from first to head.
func (l *activeLog) positionAt(i Index) Position {
	if i == l.first() {
		return l.base
	}
	return l.entries[i-l.first()-1].pos
}

// find returns the index of a position. Most clients have a recent position.
func (l *activeLog) find(p Position) (at Index, ok bool) {
	for i := l.head; i >= l.first() && l.agreed; i-- {
		switch own := l.positionAt(i); {
		case own == p:
			return i, true
		case at == 0 && l.localAt == 0 && own.near(p):
			at = i
		}
	}
	return at, at != 0
}

func (l *activeLog) cost(msg slab.Ref) int64 { return int64(l.set.Messages.Meta(msg).Len) + entryCost }

func (l *activeLog) account(n int64) {
	l.bytes += n
	l.set.bytes.Add(n)
	l.set.sizes.move(l, l.bytes-n)
}

func (l *activeLog) dropOldest() {
	l.changed()
	e := l.entries[0]
	if l.base, l.entries = e.pos, l.entries[1:]; len(l.entries) == 0 {
		l.entries = nil
	}
	l.lastDropped.pos, l.lastDropped.published = e.pos, l.set.Messages.Meta(e.msg).Published
	l.account(-l.cost(e.msg))
	l.set.Messages.Release(e.msg)
}

func (l *activeLog) dropAll() {
	for len(l.entries) > 0 {
		l.dropOldest()
	}
}

// shareOfLog keeps one busy group from using the memory of all.
const shareOfLog = 8

// trim applies the limits of a single log.
func (l *activeLog) trim() {
	count, limit := int(l.set.MessagesMax.Get()), l.set.BytesMax.Get()
	for len(l.entries) > 0 && (len(l.entries) > count || l.bytes > limit/shareOfLog) {
		l.evictOldest()
	}
}

func (l *activeLog) evictOldest() {
	l.evicted = max(1, l.entries[0].at)
	l.dropOldest()
}

// Overflowed reports whether the log lacks the space for the messages of the given time.
func (log Log) Overflowed(within time.Duration) bool {
	l := log.lock()
	defer l.unlock()
	return l.evicted != 0 && int64(l.set.Clock()-l.evicted) < within.Milliseconds()
}

// Append adds a message. It takes over the caller's reference, and returns the message to send in its place. mark names
// the message on all nodes that get it, or is Local. receives reports whether the message goes to a loop.
func (log Log) Append(msg slab.Ref, mark uint64, receives func(loop int) bool) (slab.Ref, Tag) {
	if !log.Exists() {
		return msg, 0
	}
	defer log.set.enforceBytesMax()
	l := log.lock()
	defer l.unlock()
	if l.dropped { // nothing would release the message
		return msg, 0
	}
	messages, pos := l.set.Messages, l.positionAt(l.head).after(mark)
	messages.Heard(msg) // subscribers may get a copy, so a retry with the same ID is a duplicate from now on
	switch {
	case mark == Local:
		pos = l.positionAt(l.head).afterLocal()
		l.localAt = max(1, l.set.Clock())
		l.renumbered()
	case l.imported.has(mark):
		l.renumbered()
		return msg, Repeat
	}
	if l.agreed {
		stamped, ok := stamp(messages, metaOf(messages.Meta(msg)), messages.Tail(msg), pos)
		if !ok {
			l.interrupt()
			return msg, 0
		}
		messages.Release(msg)
		msg = stamped
	}
	messages.Retain(msg, 1)
	l.entries = append(l.entries, entry{pos, msg, l.set.Clock(), l.set.appended.Add(1)})
	l.head++
	for loop := range l.walked {
		if !receives(loop) {
			l.walked[loop] = l.head
		}
	}
	l.changed()
	l.account(l.cost(msg))
	l.trim()
	return msg, Tag(l.head) | tagBit
}

// interrupt forgets all positions, because a message is missing.
func (l *activeLog) interrupt() {
	l.changed()
	l.dropAll()
	l.base, l.agreed, l.cut = Position(rand.Uint64()), false, 0
	l.nextVersion()
}

func (l *activeLog) nextVersion() {
	l.version++
	l.imported = imported{}
}

// Place is a subscription's place in a log.
type Place struct {
	At      Index // the subscriber has the messages up to here
	version uint32
}

// Now returns the place from which a loop gives messages to a member that joins now.
func (log Log) Now(loop int) Place {
	l := log.lock()
	defer l.unlock()
	return Place{l.walked[loop], l.version}
}

// Valid reports whether the messages after a place are still those that followed it.
func (log Log) Valid(p Place) bool {
	l := log.lock()
	defer l.unlock()
	return p.version == l.version && !l.dropped
}

// Find returns the place of a position.
func (log Log) Find(p Position) (Place, bool) {
	l := log.lock()
	defer l.unlock()
	at, ok := l.find(p)
	return Place{at, l.version}, ok
}

// PublishedBefore returns slab.Meta.Published of the last message before a place, or 0 if that is not known.
func (log Log) PublishedBefore(p Place) int64 {
	l := log.lock()
	defer l.unlock()
	switch {
	case p.version != l.version || p.At < l.first() || p.At > l.head:
		return 0
	case p.At > l.first():
		return l.set.Messages.Meta(l.entries[p.At-l.first()-1].msg).Published
	case l.lastDropped.pos == l.base:
		return l.lastDropped.published
	}
	return 0
}

// Start returns the place and the position of an index, or of the oldest one after it that the log
// still has. ok is false while the log has no positions.
func (log Log) Start(at Index) (_ Place, _ Position, ok bool) {
	l := log.lock()
	defer l.unlock()
	at = max(at, l.first())
	return Place{at, l.version}, l.positionAt(at), l.agreed
}

// Read offers the messages after a place, as long as take accepts them, and moves the place. take gets
// a reference with each message that it accepts, and must not use the log. Read returns cursor.Gap
// and offers nothing if the log does not have the next message, and cursor.Fetch if messages are left.
func (log Log) Read(p *Place, take func(slab.Ref) bool) cursor.Action {
	l := log.lock()
	defer l.unlock()
	if p.version != l.version || l.dropped || cursor.Replay(int64(p.At-l.first())) == cursor.Gap {
		return cursor.Gap
	}
	for ; p.At < l.head; p.At++ {
		msg := l.entries[p.At-l.first()].msg
		if l.set.Messages.Retain(msg, 1); !take(msg) {
			l.set.Messages.Release(msg)
			return cursor.Fetch
		}
	}
	return cursor.None
}

// Walk is a loop's next step for a message that it has taken from its queue. Publishers can overtake
// each other, and a full queue refuses messages, but members must get the log's order.
type Walk struct {
	Index   Index      // of the message
	Late    bool       // the members have had it from the log
	Gap     bool       // earlier messages are missing, and the log has dropped them
	Earlier []slab.Ref // the messages just before it that the loop has not had; one reference each
}

// Walk notes that a loop begins to give a message to its members.
func (log Log) Walk(loop int, tag Tag) Walk {
	l := log.lock()
	defer l.unlock()
	if l.dropped {
		return Walk{}
	}
	w, at := Walk{Index: l.head - Index((Tag(l.head)-tag)&^tagBit)}, l.walked[loop]
	switch cursor.Live(int64(w.Index-at), false) {
	case cursor.None:
		w.Late = true
		return w
	case cursor.Fetch:
		w.Gap = cursor.Replay(int64(at-l.first())) == cursor.Gap
		for at = max(at, l.first()); at < w.Index-1; at++ {
			msg := l.entries[at-l.first()].msg
			l.set.Messages.Retain(msg, 1)
			w.Earlier = append(w.Earlier, msg)
		}
	}
	l.walked[loop] = w.Index
	return w
}

// Skip is Walk for a loop that has no receivers.
func (log Log) Skip(loop int, tag Tag) {
	for _, msg := range log.Walk(loop, tag).Earlier {
		log.set.Messages.Release(msg)
	}
}

// Joined notes that a loop has its first member of the group. It must not run together with Append.
func (log Log) Joined(loop int) {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.walked[loop] = l.head
	}
}

// Left notes that the last member of the group has left.
func (log Log) Left() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.noteUse()
		l.set.awaitUnused(l)
	}
}

func (l *activeLog) noteUse() {
	l.used = l.set.Clock()
	l.changed()
}

// Interrupt notes that this node lacks a message of the log.
func (log Log) Interrupt() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.interrupt()
	}
}
