package recent

import (
	"time"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

const (
	// expirePerCall is the number of rows that Expire visits on each shelf. A larger node frees its memory later.
	expirePerCall = 1 << 16
	// idleBytes is about the memory of an idle log, with its name and its subscription.
	idleBytes = int64(unsafe.Sizeof(record{})) + 128
	// shareOfLog keeps one busy group from using the memory of all.
	shareOfLog = 8
	// searchingMessages is the least that a log keeps while it searches, because an adoption needs all messages since its cut.
	searchingMessages = 1024
)

// Expire drops old messages and logs, and has interrupted logs find their positions again. Call it about once a second,
// from one goroutine.
func (s *Set) Expire() {
	ttl := uint32(s.TTL.Get().Milliseconds())
	idleFor := max(ttl, min(s.fitIdle(), uint32(s.PositionTTL.Get().Milliseconds())))
	if ttl == 0 {
		idleFor = 0
	}
	for _, shelf := range s.shelves() {
		high, now := shelf.High(), s.Clock() // reading the clock costs more than the visit of a log
		for range min(high, expirePerCall) {
			shelf.expireAt = shelf.expireAt%high + 1
			if log := shelf.At(shelf.expireAt); log.Exists() {
				log.expire(now, idleFor, s.GroupIsNewer)
			}
		}
		shelf.enforceBytesMax()
	}
}

// fitIdle returns for how many milliseconds an idle log can stay. That time shrinks while they are too many.
func (s *Set) fitIdle() uint32 {
	limit, used := s.PositionBytes.Get(), idleBytes*(s.Users.counts[idle].Load()+s.Groups.counts[idle].Load())
	switch {
	case used > limit:
		s.idleMax = min(s.idleMax, uint32(s.PositionTTL.Get().Milliseconds())) / 4 * 3
	case used <= limit-limit/8:
		s.idleMax = min(s.idleMax+max(s.idleMax/16, 1000), 1<<30)
	}
	return s.idleMax
}

// expire drops what is too old of one log. groupIsNewer is Config.GroupIsNewer, unless the caller knows the answer.
func (log Log) expire(now, idleFor uint32, groupIsNewer func(name string, age time.Duration) bool) {
	l := log.lock()
	if l.gone {
		l.unlock()
		return
	}
	if !l.is(isUsed) && ageAt(now, l.leftAt) >= l.set.TTL.Get() {
		l.mark(isAwaited|isShared, false)
		l.deactivate()
	}
	if l.len() > 0 && ageAt(now, l.entries()[0].at) >= l.set.TTL.Get() {
		l.dropExpired()
	}
	l.trim()
	useless := func(l locked) bool {
		return l.state == idle && l.search() == nil && (!l.agreed || l.is(isSpoiled) || msclock.Since(now, l.leftAt) >= idleFor)
	}
	drops := useless(l)
	var search *search
	if !drops && !l.agreed && l.search() == nil {
		search = log.enqueue(l, request{older: l.heldFor != 0})
	}
	var name Name
	if drops {
		name = l.name()
	}
	l.unlock()
	l.set.background.add(search)
	if drops && (name.IsUser || name.Text == Broadcasts || groupIsNewer(name.Text, 0)) { // a member's messages have their index in this log
		log.dropIf(useless)
	}
}

func (l locked) age(at uint32) time.Duration { return ageAt(l.set.Clock(), at) }

func ageAt(now, at uint32) time.Duration {
	return time.Duration(msclock.Since(now, at)) * time.Millisecond
}

// dropExpired spares the active log of a user, whose client may not have noticed yet that its connection is broken.
func (l locked) dropExpired() {
	if !l.ofUsers || l.state != active {
		l.dropOld()
	}
}

// dropOld drops the messages that are older than replay.ttl.
func (l locked) dropOld() {
	for l.len() > 0 && l.age(l.entries()[0].at) >= l.set.TTL.Get() {
		l.lose()
		l.evictedAt = 0
	}
}

// lose drops the oldest message before its receivers are known to have it.
func (l locked) lose() {
	if !l.is(isUsed) && int32(l.entries()[0].at-l.leftAt) >= 0 {
		l.mark(isSpoiled, true)
	}
	l.dropOldest()
}

func (l locked) evictOldest() {
	l.evictedAt = max(1, l.entries()[0].at)
	l.lose()
}

// trim applies the limits of a single log.
func (l locked) trim() {
	count := int(l.shelf.limits.Messages.Get())
	if l.len() > count && l.search() != nil {
		count = max(count, searchingMessages)
	}
	for l.len() > count || l.len() > 0 && !l.ofUsers && l.bytes > l.shelf.limits.Bytes.Get()/shareOfLog {
		l.evictOldest()
	}
}

// Overflowed reports whether the log has lacked the space for a message, and if so, how old that message is.
func (log Log) Overflowed() (age time.Duration, ok bool) {
	l := log.lock()
	defer l.unlock()
	return l.age(l.evictedAt), l.evictedAt != 0
}

func (s *Shelf) bytesMax() int64 {
	if s.set.inFleet.Load() {
		return 2 * s.limits.Bytes.Get()
	}
	return s.limits.Bytes.Get()
}

// enforceBytesMax shortens the logs that are larger than the average, so that busy names cannot empty the log of a quiet
// one. It frees a sixteenth of the limit, so that few messages cause a search. The caller holds the lock of no log.
func (s *Shelf) enforceBytesMax() {
	limit := s.bytesMax()
	if s.bytes.Load() <= limit || !s.evicting.TryLock() {
		return
	}
	defer s.evicting.Unlock()
	for high := s.High(); s.bytes.Load() > limit-limit/16; {
		if s.evictAt = s.evictAt%high + 1; s.evictAt == 1 {
			high = s.High()
		}
		l := locked{record: &s.records[s.evictAt], shelf: s, set: s.set, stripe: &s.stripes[s.evictAt%stripes], row: s.evictAt, ofUsers: s.ofUsers}
		l.stripe.mu.Lock()
		if l.bytes > 0 && l.bytes >= s.bytes.Load()/max(1, s.filled.Load()) {
			for keep := l.bytes - l.bytes/8; l.len() > 0 && l.bytes >= keep; {
				l.evictOldest()
			}
		}
		l.unlock()
	}
}
