package replay

import (
	"slices"
	"time"
)

// A node gets all messages of a user for as long as it has their buffer. If a client moves, the old node's buffer
// therefore has the missed messages up to some moment, and the new node's buffer has the rest. The two parts are
// merged by message ID into a segment, so the positions of the user's other clients keep their meaning.
//
// The result is exact because the user's owner orders these steps with the user's messages: Cut on the new node,
// Snapshot on the old node, and then ResumeFrom or Adopt on the new node.

// Request asks another node for a user's buffer.
type Request struct {
	User     string
	Epoch    string // of the client's position
	After    uint32
	Groups   []string // see Resume
	Poll     bool
	Whole    bool   // the other node is stopping, and transfers the whole buffer
	LoginPos uint32 // the local position at the time of the login
	Follower bool   // the user follows groups

	ResumesBroadcasts bool // see Resume

	cut uint32 // the local position up to which the other node has all messages
}

// Snapshot is a copy of a buffer for another node. It holds references to its messages until Release.
type Snapshot struct {
	User string

	pool    *Pool
	pos     uint32
	entries []entry  // oldest first; the entries that the client does not need have only their IDs
	earlier []uint64 // the IDs that the buffer has imported
	aliases []alias
	absence absence

	incomplete bool     // see Buffer.MarkIncomplete
	skews      []uint64 // of a whole buffer; see Buffer.skews
	held       bool     // it is from a standby, which knows less about the client's absence
}

func (s *Snapshot) first() uint32 { return s.pos - uint32(len(s.entries)) }

func (s *Snapshot) overflowed(q *Request) bool { return isAfter(s.first(), q.After) }

// Better reports whether s is a more complete response to q than other.
func (s *Snapshot) Better(other *Snapshot, q *Request) bool {
	if s.overflowed(q) != other.overflowed(q) {
		return other.overflowed(q)
	}
	if s.held != other.held {
		return other.held
	}
	return isAfter(s.pos, other.pos)
}

// AddHole marks the snapshot as incomplete, so that its clients get a gap.
func (s *Snapshot) AddHole() {
	s.entries = append(s.entries, entry{})
	s.pos++
	if s.skews != nil {
		s.skews = append(s.skews, s.skews[len(s.skews)-1])
	}
}

// NoteFanOut records a message to the client's groups that the snapshot's node may not have seen.
func (s *Snapshot) NoteFanOut(age time.Duration) {
	if age < 20*24*time.Hour { // The clock wraps.
		s.absence.sentAt = latest(s.absence.sentAt, max(1, s.pool.config.Clock()-uint32(age.Milliseconds())))
	}
}

// Release frees the messages. s may be nil.
func (s *Snapshot) Release() {
	if s != nil {
		s.pool.release(s.entries)
		s.entries = nil
	}
}

// after returns the entries that a client at a position needs.
func (s *Snapshot) after(pos uint32) (entries []entry) {
	r := reader{pos: s.first(), after: pos}
	for _, e := range s.entries {
		if r.wants(e) {
			entries = append(entries, e)
		}
	}
	return entries
}

// alias maps the positions of a stopped node to a segment.
type alias struct {
	epoch                 string   // empty for the buffer's own positions
	first, last           uint32   // the range of that node's positions
	shift                 uint32   // is added to give a local position
	since, sentAt, lostAt uint32   // see absence
	skews                 []uint64 // of the positions up to last; see Buffer.skews
}

// lastFanOut returns the time of the last fan-out that a client of the stopped node may have missed.
func (a *alias) lastFanOut(activity *Activity, q *Request) uint32 {
	at, _ := activity.lastToAll(0, q.ResumesBroadcasts)
	if q.ResumesBroadcasts {
		at = latest(at, a.lostAt)
	} else {
		at = latest(at, a.sentAt)
	}
	for _, group := range q.Groups {
		at = latest(at, activity.lastAdopted(group, a.epoch, a.since))
	}
	return at
}

// aliasesMax is the number of stopped nodes whose positions a buffer remembers.
const aliasesMax = 8

func (a *alias) clamp(pos uint32) uint32 {
	if isAfter(a.first, pos) {
		return a.first
	}
	return pos
}

func (b Buffer) addAlias(a alias) {
	all := slices.DeleteFunc(b.shard.aliases[b.index], func(old alias) bool { return old.epoch == a.epoch })
	all = append(all, a)
	b.shard.aliases[b.index] = all[max(0, len(all)-aliasesMax):]
}

// locate returns the mapping for the position of a request, and the request with that position in place of its number.
func (b Buffer) locate(q *Request) (_ alias, located Request, ok bool) {
	located = *q
	if q.Epoch == b.shard.pool.config.Epoch {
		ok = q.Whole
		if !ok {
			located.After, ok = b.positionOf(q.After)
		}
		return alias{first: b.First(), last: b.pos}, located, ok && !isAfter(located.After, b.pos)
	}
	for _, a := range b.shard.aliases[b.index] {
		if q.Epoch == a.epoch {
			located.After, ok = findNumber(q.After, a.last, a.skews)
			return a, located, ok && !isAfter(located.After, a.last)
		}
	}
	return alias{}, located, false
}

// Knows reports whether the position of a request is valid on this node.
func (b Buffer) Knows(q *Request) bool {
	_, _, ok := b.locate(q)
	return ok
}

// Cut records that the other node's snapshot will cover all messages so far.
func (b Buffer) Cut(q *Request) { q.cut = b.pos }

// Snapshot copies the buffer for a request. It returns nil if the position is not valid on this node.
func (b Buffer) Snapshot(request *Request) *Snapshot {
	a, q, ok := b.locate(request)
	if !ok {
		return nil
	}
	s := &Snapshot{User: q.User, pool: b.shard.pool, absence: b.remoteAbsence(&a, &q)}
	s.pos = b.pos - a.shift + request.After - q.After // the other node counts from the client's number
	s.earlier = b.shard.imported[b.index].ids
	r := reader{pos: b.First() - a.shift, after: a.clamp(q.After)}
	for e := range b.all {
		needed := r.wants(e) || q.Whole
		if !needed {
			e.msg = 0
		}
		if isAfter(r.pos, a.first) {
			s.entries = append(s.entries, e)
		}
	}
	s.pool.retain(s.entries)
	if q.Whole {
		s.aliases = slices.Clone(b.shard.aliases[b.index])
		s.incomplete = b.isIncomplete()
		s.skews = b.skews()
	}
	if q.Follower && b.isIncomplete() {
		s.AddHole()
	}
	return s
}

// remoteAbsence returns the absence of a client that has changed its node.
func (b Buffer) remoteAbsence(a *alias, q *Request) absence {
	activity := b.shard.pool.config.Activity
	if a.epoch != "" {
		return absence{remote: true, since: a.since, sentAt: a.lastFanOut(activity, q)}
	}
	receivedAt := uint32(0)
	own := b.absence(b.isIdle())
	if !q.Whole {
		receivedAt = b.receivedAt(q.After)
	}
	if !q.Poll && !q.Whole {
		b.shorten(&own, q.After)
	}
	sentAt, number := activity.last(q.Groups, q.ResumesBroadcasts, own.since, receivedAt)
	switch {
	case own.arrival.covers(sentAt, number):
		sentAt = 0
	case q.Poll && number > own.polled:
		own.since = sentAt - 1
	}
	return absence{remote: true, closed: own.closed, since: own.since, sentAt: sentAt, lostAt: activity.loss.last.sentAt.Load()}
}

// ResumeFrom fills out for a client with a position from another node. If s is nil and no alias has the position,
// the client gets a gap and the messages since its login.
func (b Buffer) ResumeFrom(q *Request, s *Snapshot, out *Resume) {
	after, gap := q.LoginPos, true
	if a, located, ok := b.locate(q); ok {
		after = a.clamp(located.After) + a.shift
		gap = isAfter(a.first, located.After)
		out.absence = b.remoteAbsence(&a, &located)
	} else if s != nil {
		gap = s.overflowed(q)
		out.absence = s.absence
		missed := b.newerThan(s, q, gap)
		// If this buffer has overflowed, the snapshot is older than the loss, and must not follow the gap.
		if len(missed) == 0 || missed[0].msg != 0 {
			missed = append(s.after(q.After), missed...)
		}
		after = b.addSegment(missed)
	}
	b.Replay(after, out)
	out.Gap = out.Gap || gap
	if gap && s != nil {
		out.Overflow = max(1, out.Overflow)
	}
}

// newerThan returns the messages since the login that a snapshot lacks, after a hole if some are gone.
// If the snapshot has overflowed, the messages that are older than it are left out.
func (b Buffer) newerThan(s *Snapshot, q *Request, overflowed bool) (entries []entry) {
	inSnapshot := make(map[uint64]bool, len(s.entries))
	for _, e := range s.entries {
		inSnapshot[e.id] = e.id != 0
	}
	if isAfter(b.First(), q.LoginPos) {
		entries = []entry{{}}
	}
	r := reader{pos: b.First(), after: q.LoginPos}
	for e := range b.all {
		switch {
		case !r.wants(e):
		case e.msg == 0 && !q.Whole: // The client is connected, and was notified directly.
		case inSnapshot[e.id] && overflowed:
			entries = entries[:0]
		case e.id == 0 || !inSnapshot[e.id] && isAfter(r.pos, q.cut): // An entry without an ID is only on this node.
			entries = append(entries, e)
		}
	}
	return entries
}

// Adopt makes the positions of a stopping node's buffer valid on this node.
func (b Buffer) Adopt(q *Request, s *Snapshot) {
	if s.incomplete {
		b.MarkIncomplete()
	}
	shift := b.addSegment(slices.Concat(s.entries, b.newerThan(s, q, false))) - s.first()
	for _, a := range append(s.aliases, alias{epoch: q.Epoch, first: s.first(), last: s.pos, since: s.absence.since, skews: s.skews}) {
		a.first = a.clamp(s.first() - a.shift)
		a.sentAt = latest(a.sentAt, s.absence.sentAt)
		a.lostAt = latest(a.lostAt, s.absence.lostAt)
		a.shift += shift
		b.addAlias(a)
	}
}
