package recent

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// Enter notes that a log has a receiver. See Shelf.Open for older.
func (log Log) Enter(older bool) {
	if !log.Exists() {
		return
	}
	l := log.lock()
	defer l.unlock()
	if l.is(isUsed) || l.gone {
		return
	}
	l.mark(isUsed, true)
	l.mark(hasOlder, older)
	l.mark(hasSeveral, false)
	l.mark(isSpoiled, false)
	l.leftAt = l.set.Clock()
	l.noteChange()
	if l.state != active {
		if peers := l.set.peers.Load(); peers != nil && l.agreed && l.set.inFleet.Load() && !(*peers).TrustsHeld() {
			l.interrupt()
		}
		l.turn = l.set.NextTurn() // nobody has watched the group meanwhile
		l.setState(active)
		l.offer()
	}
}

// EnterFurther notes that a user has a further connection.
func (log Log) EnterFurther() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.mark(hasSeveral, true)
	}
}

// Leave notes that the last receiver has left.
func (log Log) Leave() {
	if !log.Exists() {
		return
	}
	l := log.lock()
	if l.is(isUsed) {
		l.mark(isUsed, false)
		l.leftAt = l.set.Clock()
		l.noteChange()
	}
	unknown := l.isUnknown()
	l.unlock()
	switch {
	case log.shelf.changes.Tracking():
	case unknown:
		log.dropIf(locked.isUnknown)
	case log.shelf.set.TTL.Get() == 0:
		log.expire(log.shelf.set.Clock(), 0, func(string, time.Duration) bool { return true }) // the caller may hold the lock of the groups
	}
}

// isUnknown reports whether a user has left before anybody had the log's positions. Nobody can resume from them, and they
// would date the positions of the user's next login.
func (l locked) isUnknown() bool {
	return l.is(isUnseen) && !l.is(isUsed) && l.heldFor == 0 && l.search() == nil
}

// setState counts the log under another state, and tells the fleet.
func (l locked) setState(next state) {
	was := l.state
	l.shelf.counts[was].Add(-1)
	l.shelf.counts[next].Add(1)
	l.state = next
	switch {
	case was == active && next != active:
		l.shelf.heldBytes.Add(l.bytes)
	case was != active && next == active:
		l.shelf.heldBytes.Add(-l.bytes)
	default:
		return
	}
	l.noteState()
}

// Status is what a node does with a log.
type Status struct {
	Name     Name
	Exists   bool
	Active   bool
	Used     bool // it has a receiver
	Agreed   bool // it has positions
	Position Position

	heldFor uint64
}

// IsHeldFor reports whether this node holds the log for another.
func (s Status) IsHeldFor(h Holder) bool { return s.heldFor&h.bit() != 0 }

// Status returns the zero value for a log that does not exist.
func (log Log) Status() Status {
	if !log.Exists() {
		return Status{}
	}
	l := log.lock()
	defer l.unlock()
	if l.gone {
		return Status{}
	}
	return Status{l.name(), true, l.state == active, l.is(isUsed), l.agreed, l.position(), l.heldFor}
}

// Away returns the time since the last receiver has left. ok is false unless the log is active without a receiver.
func (log Log) Away() (_ time.Duration, ok bool) {
	if !log.Exists() {
		return 0, false
	}
	l := log.lock()
	defer l.unlock()
	return time.Duration(msclock.Since(l.set.Clock(), l.leftAt)) * time.Millisecond, l.state == active && !l.is(isUsed)
}

// Share notes that a user has a client that is away, besides a connected one. The log then keeps its old messages.
func (log Log) Share() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.mark(isShared, true)
		l.noteChange()
	}
}

// Received notes that a user's only connection has had all messages. Unless the user may have another client, the
// log drops those that are older than replay.ttl. At a message every few minutes, they would take more memory than
// everything else that the node keeps for the user.
func (log Log) Received() {
	l := log.lock()
	defer l.unlock()
	if !l.is(isShared) {
		l.dropOld()
	}
}

// NoteDrops records that the queue of a leaving client has dropped messages, which already count as lost.
func (log Log) NoteDrops() {
	l := log.lock()
	defer l.unlock()
	l.mark(hasDropped, true)
}

// TakeDrops reports whether NoteDrops was called since the last call.
func (log Log) TakeDrops() bool {
	l := log.lock()
	defer l.unlock()
	defer l.mark(hasDropped, false)
	return l.is(hasDropped)
}
