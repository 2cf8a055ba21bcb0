package recent

import (
	"sync/atomic"
	"time"
)

// A client can resume a group without a position there, for example after a page was reloaded. It needs no gap only if
// the group has had no message since the positions of its user began.

// broadcastsSlack lets a node's first log of broadcasts count as older than the positions of a user who has just logged
// in elsewhere. That login has opened a log of broadcasts too, whose messages this node finds by its search.
const broadcastsSlack = time.Second

// confirmSlack lets a group's log count from its opening if the owner has confirmed the subscription this quickly, and
// no other log has positions. The same login can begin its user's positions just before the confirmation, when it finds
// a log that an earlier login without a hello has left on another node.
const confirmSlack = 100 * time.Millisecond

// advance returns the time in µs since 1970, or more if last has reached that, and stores the result in last.
func advance(last *atomic.Int64) int64 {
	for {
		old := last.Load()
		if now := max(time.Now().UnixMicro(), old+1); last.CompareAndSwap(old, now) {
			return now
		}
	}
}

// birth returns record.changed for a user's new positions.
func (s *Set) birth() int64 { return advance(&s.lastBirth) }

// changeAt returns record.changed for a message that arrives now. It is later than all births on this node, even if the
// clock has not moved.
func (s *Set) changeAt(published int64) int64 {
	if published == 0 {
		published = time.Now().UnixMicro()
	}
	return max(published, s.lastBirth.Load()+1)
}

// begin sets record.changed for positions that begin now, and that are to replace those of a lost log or not.
func (l locked) begin(afterLoss bool) {
	switch {
	case l.ofUsers:
		l.changed = l.set.birth()
		l.mark(isUnseen|isUnissued, !afterLoss && l.set.inFleet.Load())
	case afterLoss:
		l.changed = l.set.changeAt(0)
	case l.set.inFleet.Load() && l.name().Text == Broadcasts:
		l.changed = time.Now().Add(-broadcastsSlack).UnixMicro()
	case l.set.inFleet.Load(): // earlier messages have passed this node by
		l.changed = l.set.changeAt(0)
		l.mark(isUnconfirmed, true)
	default:
		l.changed = l.set.unlogged.Load()
	}
	l.baseChanged = l.changed
}

// Confirm notes that a group's owner sends the group's messages to this node. A new log says nothing about the time
// before that. The cut of its first search confirms it too, but can come seconds after a client's hello.
func (log Log) Confirm() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.confirm()
	}
}

func (l locked) confirm() {
	if !l.is(isUnconfirmed) {
		return
	}
	l.mark(isUnconfirmed, false)
	now := l.set.changeAt(0)
	if s := l.search(); s != nil && now-l.baseChanged <= confirmSlack.Microseconds() {
		s.confirmedAt = now
	} else {
		l.postdate(now)
	}
}

// postdate notes that a group may have had messages up to a time, which is like record.changed.
func (l locked) postdate(to int64) {
	l.changed, l.baseChanged = max(l.changed, to), max(l.baseChanged, to)
	l.noteChange()
}

// compareChanges applies what other nodes know about the broadcasts to a log that has had none. The nodes open their
// logs at different times, and the oldest log need not be the first to have positions.
func (l locked) compareChanges(answers [][]byte, exact bool) {
	if l.gone || l.is(isTouched) {
		return
	}
	since := l.changed
	for _, b := range answers {
		switch a := decodeAnswer(b); {
		case a == nil:
		case !a.touched:
			since = min(since, a.changed)
		case a.count > 0: // broadcastsSlack must not hide that message
			l.changed, exact = max(l.changed, a.changed), false
			l.baseChanged = l.changed
			l.mark(isTouched, true)
		default:
			exact = false
		}
	}
	if exact {
		l.changed, l.baseChanged = since, since
	}
	l.noteChange()
}

// Show must be called before a client gets a position in a user's log. A login can wait for seconds, and the positions
// begin only when it ends. If another node has asked for them meanwhile, that still holds for this node's clients.
func (log Log) Show() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		if l.show(); l.is(isUnissued) {
			l.baseChanged = l.set.birth()
			l.mark(isUnissued, false)
		}
	}
}

// NoteReturn must be called when the login of a client with a position begins. That client is owed the messages from
// before its hello, so Show must not date the positions.
func (log Log) NoteReturn() {
	l := log.lock()
	defer l.unlock()
	l.mark(isUnissued, false)
}

func (l locked) show() {
	if l.is(isUnseen) {
		l.changed = l.set.birth()
		l.mark(isUnseen, false)
		l.offer()
	}
}

// Doubt notes that a group may have had a message that its log lacks, so that a client without a position there gets a gap.
func (log Log) Doubt() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.changed = l.set.changeAt(0)
		l.baseChanged = l.changed
		l.mark(isTouched, true)
	}
}

// changedUpTo returns record.changed, without the messages after an index if it can tell.
func (log Log) changedUpTo(at Index) (_ int64, known bool) {
	if !log.Exists() {
		return 0, false
	}
	l := log.lock()
	defer l.unlock()
	if at == l.first() {
		return min(l.changed, l.baseChanged), l.agreed
	}
	return l.changed, l.agreed
}

// UnchangedFor reports whether a group's log shows that the group has had no message since a user's positions began. The
// subscriber gets the messages after the place, which may be zero.
func (log Log) UnchangedFor(user Log, place Place) bool {
	changed, known := log.changedUpTo(place.At)
	born, placed := user.changedUpTo(0)
	return known && placed && changed <= born
}

// UnchangedForOwn is like UnchangedFor, for a client whose position this node has issued.
func (log Log) UnchangedForOwn(user Log, place Place) bool {
	if !user.Exists() {
		return false
	}
	changed, known := log.changedUpTo(place.At)
	l := user.lock()
	defer l.unlock()
	return known && l.agreed && changed <= max(l.changed, l.baseChanged)
}

// MayHaveHadMessage is false if no message to a group has ever reached this node.
func (s *Set) MayHaveHadMessage(group string) bool {
	log := s.Groups.Of([]byte(group))
	return s.unlogged.Load() != 0 || log.Exists() && !log.Untouched()
}

// Untouched reports whether a log has positions, and has never had a message.
func (log Log) Untouched() bool {
	l := log.lock()
	defer l.unlock()
	return l.agreed && !l.is(isTouched)
}

// Each node makes the join and leave frames of presence groups itself, so they cannot enter a log. The node numbers
// them instead, and a client's position can say up to which of these turns the client has had them.

// NextTurn returns a number that is later than those of all frames so far.
func (s *Set) NextTurn() int64 { return advance(&s.lastTurn) }

// Turn notes a join or leave frame.
func (log Log) Turn() {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.turn = l.set.NextTurn()
	}
}

// TurnedAfter reports whether a group may have had a join or leave frame after a turn.
func (log Log) TurnedAfter(turn int64) bool {
	if !log.Exists() {
		return true
	}
	l := log.lock()
	defer l.unlock()
	return l.gone || max(l.turn, l.set.turnsFrom.Load()) > turn
}
