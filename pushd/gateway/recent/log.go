package recent

import (
	"math/rand/v2"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Index numbers the messages of one log on one node, without holes. 0 is none.
type Index uint64

// firstIndex leaves room for the older messages that are copied from another node.
const firstIndex = 1 << 32

// Added is where a message has gone in a log. The zero value says that no log has it.
type Added struct {
	Index    Index
	Position Position // provisional while the log is searching for its positions
	Repeat   bool     // the log has copied the message earlier, and no receiver needs it
	Awaited  bool     // a client that is away may come for it
}

// Append adds a message. The caller keeps one reference to the message that Append returns, which it must send in the
// place of msg. mark names the message on all nodes that get it, or is Local. For a group, receives reports whether
// the message goes to a loop.
func (log Log) Append(msg slab.Ref, mark uint64, receives func(loop int) bool) (slab.Ref, Added) {
	if !log.Exists() {
		return msg, Added{}
	}
	defer log.shelf.enforceBytesMax()
	l := log.lock()
	defer l.unlock()
	if l.gone { // nothing would release the message
		return msg, Added{}
	}
	step := l.step(mark)
	if l.repeats(step) {
		return msg, Added{Repeat: true}
	}
	pos, ok := l.wrap(l.position()+step), true
	if !l.ofUsers {
		l.set.Messages.Heard(msg) // subscribers may get a copy, so a retry with the same ID is a duplicate from now on
		l.changed = l.set.changeAt(l.set.Messages.Meta(msg).Published)
	}
	if !l.ofUsers && l.agreed {
		msg, ok = restamp(l.set.Messages, msg, pos)
	}
	if !ok || !l.reserve(0, 1) {
		l.interrupt()
		return msg, Added{}
	}
	l.set.Messages.Retain(msg, 1)
	l.push(entry{pos: pos, msg: msg, at: l.set.Clock(), order: l.set.appended.Add(1)})
	l.mark(isTouched, true)
	l.walkWithout(receives)
	l.trim()
	if mark == Local {
		l.localAt = max(1, l.set.Clock())
		l.offer()
	}
	return msg, Added{Index: l.head, Position: pos, Awaited: l.len() > 0 && (l.state == active || l.is(isAwaited))}
}

// entryOf returns the entry of the message with a step, or nil.
func (l locked) entryOf(step Position) *entry {
	before, entries := l.base, l.entries()
	for i := range entries {
		if l.wrap(before+step) == entries[i].pos {
			return &entries[i]
		}
		before = entries[i].pos
	}
	return nil
}

// repeats reports whether the message with a step is an entry that may be repeated.
func (l locked) repeats(step Position) bool {
	if !l.is(hasCopies) {
		return false
	}
	l.mark(hasCopies, slices.ContainsFunc(l.entries(), func(e entry) bool { return e.repeats }))
	e := l.entryOf(step)
	return e != nil && e.repeats
}

// MayLack reports whether a log may have lost a message that its node had received, because it has since adopted the
// positions of a log without that message. It also keeps a search under way from doing so.
func (log Log) MayLack(mark uint64) bool {
	if !log.Exists() {
		return false
	}
	l := log.lock()
	defer l.unlock()
	if s := l.search(); s != nil {
		s.cut = 0
	}
	return l.is(isAdopted) && l.entryOf(l.step(mark)) == nil
}

// Interrupt notes that this node may lack a message of the log.
func (log Log) Interrupt() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.interrupt()
	}
}

// interrupt forgets all messages and positions.
func (l locked) interrupt() {
	l.dropAll()
	l.base, l.basePublished, l.agreed = l.wrap(Position(rand.Uint64())), 0, false
	l.evictedAt, l.former = 0, 0
	l.version++
	l.begin(true)
	l.mark(isTouched, true)
	l.mark(beganAlone|isAdopted, false)
	if s := l.search(); s != nil {
		s.cut = 0
	}
	if !l.set.inFleet.Load() {
		l.startOwn()
	}
	l.noteChange()
}

// Erase drops the messages of a log. It also ends the log, unless that has a receiver or keep is set.
func (log Log) Erase(keep bool) {
	log.dropIf(func(l locked) bool {
		l.dropAll()
		return !keep && !l.is(isUsed)
	})
}

// Len returns the number of messages.
func (log Log) Len() int {
	l := log.lock()
	defer l.unlock()
	return l.len()
}

// Place is a subscription's place in a log.
type Place struct {
	At      Index // the subscriber has the messages up to here
	version uint32
}

// End returns the place after the last message.
func (log Log) End() Place {
	l := log.lock()
	defer l.unlock()
	return Place{l.head, l.version}
}

// Near returns the place whose index ends in the given bits.
func (log Log) Near(bits uint32) Place {
	l := log.lock()
	defer l.unlock()
	return Place{l.head - Index(uint32(l.head)-bits), l.version}
}

// Origin returns the place at which this node has begun the log.
func (log Log) Origin() Place { return Place{firstIndex, log.End().version} }

// Valid reports whether the messages after a place are still those that followed it.
func (log Log) Valid(p Place) bool {
	l := log.lock()
	defer l.unlock()
	return p.version == l.version && !l.gone
}

// Find returns the place of a position.
func (log Log) Find(p Position) (Place, bool) {
	l := log.lock()
	defer l.unlock()
	l.dropExpired()
	at, ok := l.findAny(p)
	return Place{at, l.version}, ok
}

// findAny also accepts a former position.
func (l locked) findAny(p Position) (at Index, ok bool) {
	if at, ok = l.find(p); !ok && l.former != 0 {
		return l.find(l.wrap(p + l.former))
	}
	return at, ok
}

// find begins with the newest message, because most clients have a recent position.
func (l locked) find(p Position) (at Index, ok bool) {
	for i := l.head; i >= l.first() && l.agreed; i-- {
		switch own := l.positionAt(i); {
		case own == p:
			return i, true
		case at == 0 && !l.ofUsers && l.localAt == 0 && own.near(p):
			at = i
		}
	}
	return at, at != 0
}

// Lacks returns how many messages after a user's position the log no longer has. That is negative for a position that
// is ahead. Only a node without peers can count, so it is 1 in a fleet.
func (log Log) Lacks(p Position) int {
	l := log.lock()
	defer l.unlock()
	if l.set.inFleet.Load() {
		return 1
	}
	return int(int32(l.base - p))
}

// PublishedBefore returns slab.Meta.Published of the last message before a place, or 0 if that is not known.
func (log Log) PublishedBefore(p Place) int64 {
	l := log.lock()
	defer l.unlock()
	switch {
	case p.version != l.version || p.At < l.first() || p.At > l.head:
		return 0
	case p.At > l.first():
		return l.set.Messages.Meta(l.entryAt(p.At).msg).Published
	}
	return l.basePublished
}

// Start returns the place and the position of an index, or of the oldest one after it that the log still has. The
// position is provisional unless agreed is set.
func (log Log) Start(at Index) (_ Place, _ Position, agreed bool) {
	l := log.lock()
	defer l.unlock()
	at = min(max(at, l.first()), l.head)
	return Place{at, l.version}, l.positionAt(at), l.agreed
}

// Read offers the messages after a place, as long as take accepts them, and moves the place. take gets a reference with
// each message that it accepts, and must not use the log. Read returns cursor.Gap and offers nothing if the log does
// not have the next message, and cursor.Fetch if messages are left.
func (log Log) Read(p *Place, take func(msg slab.Ref, at Index, after Position) bool) cursor.Action {
	l := log.lock()
	defer l.unlock()
	if p.version != l.version || l.gone || cursor.Replay(int64(p.At-l.first())) == cursor.Gap {
		return cursor.Gap
	}
	for ; p.At < l.head; p.At++ {
		e := l.entryAt(p.At + 1)
		if l.set.Messages.Retain(e.msg, 1); !take(e.msg, p.At+1, e.pos) {
			l.set.Messages.Release(e.msg)
			return cursor.Fetch
		}
	}
	return cursor.None
}

// Any reports whether a message after a place meets a condition, which must not use the log.
func (log Log) Any(p Place, condition func(slab.Ref) bool) bool {
	l := log.lock()
	defer l.unlock()
	for i := max(p.At, l.first()) + 1; i <= l.head; i++ {
		if condition(l.entryAt(i).msg) {
			return true
		}
	}
	return false
}
