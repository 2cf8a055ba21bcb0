package recent

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Release 0.9.0 has one record for the log of a group, and another for that of a user. An upgrade and a rollback both
// need those, so each is filled from the same savedLog.

// savedLog is a log for a successor process.
type savedLog struct {
	base    Position
	head    Index
	entries []entry // with the names of their messages in names
	names   []uint64
	leftAt  uint32
	localAt uint32
	extra   extraState
}

// extraState is what release 0.9.0 does not know. It is zero in the records of that release.
//
//handover:list
type extraState struct {
	changed   int64
	flags     flags
	evictedAt uint32
	state     state
	searching uint8
}

// groupRecord is the field GroupLog of handover.Router.
//
//handover:record
type groupRecord struct {
	group string `handover:"1"`
	// removed is also set for a log without members, to whose group release 0.9.0 would not subscribe.
	removed bool       `handover:"16"`
	base    Position   `handover:"8"`  // 0 if the log has no positions yet
	entries []uint64   `handover:"15"` // triples of a message's name, its position and its time
	localAt uint32     `handover:"17"`
	leftAt  uint32     `handover:"18"`
	extra   extraState `handover:"19,omitempty"`
	exists  bool       `handover:"20"`
}

// userRecord is a handover.KindRing record. The numbers 3, 4 and 14 to 19 were used by release 0.9.0.
//
//handover:record
type userRecord struct {
	user     string   `handover:"1"`
	head     uint32   `handover:"2"`
	leftAt   uint32   `handover:"5"`
	messages []uint64 `handover:"6"`
	// mixed replaces messages if release 0.9.0 has entries without a message (0). The ID of such an entry is the
	// number of entries after it that only one client needs.
	mixed []uint64   `handover:"13"`
	ids   []uint64   `handover:"7"`
	skews []uint64   `handover:"21"` // each position minus its index, from base on
	times []uint64   `handover:"23"`
	extra extraState `handover:"24,omitempty"`
}

// Track starts to track changes for a successor process. All current logs count as changed. No user's log ends
// meanwhile, because there is no record for that.
func (s *Shelf) Track() *handover.Changes {
	s.changes.Start(func() []string {
		names := make([]string, 0, s.Len())
		s.each(func(log Log) { names = append(names, log.Status().Name.Text) })
		return names
	})
	return &s.changes
}

// noteChange marks the log for the next round of a pre-copy.
func (l locked) noteChange() {
	if l.shelf.changes.Tracking() && !l.gone {
		l.shelf.changes.Note(l.name().Text)
	}
}

func (log Log) save(out *slab.Outgoing) savedLog {
	l := log.lock()
	defer l.unlock()
	saved := savedLog{base: l.base, head: l.head, entries: slices.Clone(l.entries()), leftAt: l.leftAt, localAt: l.localAt,
		extra: extraState{changed: l.changed, flags: l.flags, evictedAt: l.evictedAt, state: l.state}}
	if l.is(isUsed) { // a connection that is not handed over closes now
		saved.leftAt = l.set.Clock()
	}
	if !l.agreed {
		saved.extra.searching = 1
	}
	for _, e := range saved.entries {
		saved.names = append(saved.names, out.Name(e.msg))
	}
	return saved
}

// GroupRecord describes the log of a group for TakeOverGroup, or says that there is none. Its messages are sent
// through out.
func (s *Set) GroupRecord(group string, out *slab.Outgoing) []byte {
	r := groupRecord{group: group, removed: true}
	if log := s.Groups.Of([]byte(group)); log.Exists() {
		saved := log.save(out)
		r.exists, r.removed, r.leftAt, r.localAt, r.extra = true, saved.extra.flags&isUsed == 0, saved.leftAt, saved.localAt, saved.extra
		if saved.extra.searching == 0 {
			r.base = saved.base
			for i, e := range saved.entries {
				r.entries = append(r.entries, saved.names[i], uint64(e.pos), uint64(e.at))
			}
		}
	}
	return handover.Encode(&r)
}

// TakeOverGroup replaces or removes a log as a GroupRecord says, and returns the log.
func (s *Set) TakeOverGroup(record []byte, in *slab.Incoming) (Log, error) {
	var r groupRecord
	if err := r.Decode(record); err != nil {
		return Log{}, err
	}
	if r.removed && !r.exists {
		if log := s.Groups.Of([]byte(r.group)); log.Exists() {
			log.dropIf(func(locked) bool { return true })
		}
		return Log{}, nil
	}
	saved := savedLog{base: r.base, leftAt: r.leftAt, localAt: r.localAt, extra: r.extra}
	if !r.exists {
		saved.leftAt, saved.extra = s.Clock(), extraState{changed: s.changeAt(0), flags: isTouched, state: active}
	}
	if r.base == 0 {
		saved.extra.searching = 1
	}
	for e := range slices.Chunk(r.entries[:len(r.entries)/3*3], 3) {
		saved.names, saved.entries = append(saved.names, e[0]), append(saved.entries, entry{pos: Position(e[1]), at: uint32(e[2])})
	}
	saved.head = firstIndex + Index(len(saved.entries))
	return s.Groups.restore(r.group, &saved, in)
}

// UserRecord is like GroupRecord for a user. It returns nil if there is no log.
func (s *Set) UserRecord(user string, out *slab.Outgoing) []byte {
	log := s.Users.Of([]byte(user))
	if !log.Exists() {
		return nil
	}
	saved := log.save(out)
	r := userRecord{user: user, head: uint32(saved.head), leftAt: saved.leftAt, messages: saved.names, extra: saved.extra}
	index := r.head - uint32(len(saved.entries))
	r.skews = []uint64{uint64(uint32(saved.base) - index)}
	for _, e := range saved.entries {
		index++
		r.skews, r.times = append(r.skews, uint64(uint32(e.pos)-index)), append(r.times, uint64(e.at))
	}
	return handover.Encode(&r)
}

// TakeOverUser replaces a log as a UserRecord says, and returns the log.
func (s *Set) TakeOverUser(record []byte, in *slab.Incoming) (Log, error) {
	var r userRecord
	if err := r.Decode(record); err != nil {
		return Log{}, err
	}
	names := append(r.messages, r.mixed...)
	valueAt := func(values []uint64, i int, otherwise uint32) uint32 {
		if i < len(values) {
			return uint32(values[i])
		}
		return otherwise
	}
	positionAt := func(i int) Position { return Position(r.head - uint32(len(names)-i) + valueAt(r.skews, i, 0)) }
	first := 0 // the log continues after the last entry that is not for all clients
	for i, name := range names {
		if name == 0 {
			first = min(len(names), max(first, i+1+int(valueAt(r.ids, i, 0))))
		}
	}
	saved := savedLog{base: positionAt(first), head: firstIndex + Index(r.head), names: names[first:], leftAt: r.leftAt, extra: r.extra}
	for i := first; i < len(names); i++ {
		saved.entries = append(saved.entries, entry{pos: positionAt(i + 1), at: valueAt(r.times, i, s.Clock())})
	}
	if r.extra == (extraState{}) {
		saved.extra = extraState{changed: 1, flags: isShared, state: active}
	}
	return s.Users.restore(r.user, &saved, in)
}

// restore applies no limit, because the knobs that were set on this node arrive later. The log has no receiver unless it
// had one before, and no holder.
func (s *Shelf) restore(name string, saved *savedLog, in *slab.Incoming) (Log, error) {
	s.mu.Lock()
	log := s.findOrCreate(name)
	s.mu.Unlock()
	if !log.Exists() {
		return log, fmt.Errorf("there is no room for the log of %q", name)
	}
	l := log.lock()
	defer l.unlock()
	l.interrupt()
	if len(saved.entries) > 0 && !l.reserve(0, len(saved.entries)) {
		return log, fmt.Errorf("there is no room for the messages of %q", name)
	}
	l.flags = l.flags&(isUsed|hasOlder) | saved.extra.flags&^(isUsed|hasOlder)
	l.agreed = saved.extra.searching == 0
	if l.agreed || l.ofUsers {
		l.base = saved.base
	}
	l.head = saved.head - Index(len(saved.entries))
	l.mark(isUnseen|isUnissued, false)
	l.baseChanged = saved.extra.changed
	l.changed, l.evictedAt, l.leftAt, l.localAt = saved.extra.changed, saved.extra.evictedAt, saved.leftAt, saved.localAt
	switch {
	case saved.extra.state == active || l.is(isUsed):
		l.setState(active)
	case saved.extra.state == held: // its holders offer it again
		l.leftAt = s.set.Clock()
		l.mark(isSpoiled, false)
		fallthrough
	default:
		l.setState(idle)
	}
	for i, e := range saved.entries {
		var err error
		if e.msg, err = in.Ref(saved.names[i]); err != nil {
			return log, err
		}
		l.push(e)
	}
	l.walkAll()
	return log, nil
}

// RaiseStart keeps the new logs of users from reusing the positions before start.
func (s *Set) RaiseStart(start uint32) {
	if !s.inFleet.Load() && int32(start-s.start.Load()) > 0 {
		s.start.Store(start)
	}
}

// HandOver adds the state that belongs to no log to the router's record for the next process.
func (s *Set) HandOver(to *handover.Router) {
	to.Start, to.Unlogged = s.start.Load(), max(1, s.unlogged.Load())
	to.SentAt = slices.Repeat([]uint64{uint64(max(1, s.Clock()))}, sentAtBuckets)
}

// sentAtBuckets is the length of handover.Router.SentAt.
const sentAtBuckets = 1024

// TakeOver restores the state that HandOver has added. It follows the records of all logs.
func (s *Set) TakeOver(from *handover.Router) {
	s.RaiseStart(from.Start)
	s.turnsFrom.Store(s.NextTurn())
	if from.Unlogged != 0 {
		s.noteUnlogged(from.Unlogged)
		return
	}
	if len(from.SentAt) > 0 && from.SentAt[0] != 0 {
		s.noteUnlogged(s.changeAt(0))
	}
	s.Groups.Open(Broadcasts, true) // for the connections that release 0.9.0 has handed over
	s.noteUnlogged(s.changeAt(0))
}
