package replay

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// A node gets all messages of a user for as long as it has their buffer. If a client moves, the old node's buffer
// therefore has the missed messages up to some moment, and the new node's buffer has the rest. The two parts are
// merged by message ID into a segment, so the positions of the user's other clients keep their meaning.
//
// The result is exact because the user's owner orders these steps with the user's messages: Cut on the new node,
// Snapshot on the old node, and then ResumeFrom on the new node.

// Request asks another node for a user's buffer.
type Request struct {
	User     string
	Epoch    string // of the client's position
	After    uint32
	Groups   []string // see Resume
	Poll     bool
	LoginPos uint32 // the local position at the time of the login
	Follower bool   // the user follows groups

	ResumesBroadcasts bool // see Resume

	cut uint32 // the local position up to which the other node has all messages
}

// Gateway returns the epoch of the node that has issued the position, or "" if the position does not say.
func (q *Request) Gateway() string {
	if wire.SumOf(q.Epoch) != 0 {
		return ""
	}
	return q.Epoch
}

// Snapshot is a copy of a buffer for another node. It holds references to its messages until Release.
type Snapshot struct {
	User string

	pool    *Pool
	pos     uint32
	entries []entry  // oldest first; the entries that the client does not need have only their IDs
	earlier []uint64 // the IDs that the buffer has imported
	absence absence
	held    bool // it is from a standby, which knows less about the client's absence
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

// Cut records that the other node's snapshot will cover all messages so far.
func (b Buffer) Cut(q *Request) { q.cut = b.pos }

// Snapshot copies the buffer for a request. It returns nil if the position is not valid on this node.
func (b Buffer) Snapshot(q *Request) *Snapshot {
	after, ok := b.positionOf(q.After)
	if !wire.IsFrom(q.Epoch, b.shard.pool.config.Epoch) || !ok || isAfter(after, b.pos) {
		return nil
	}
	s := &Snapshot{User: q.User, pool: b.shard.pool, absence: b.remoteAbsence(q, after)}
	s.pos = b.pos + q.After - after // the other node counts from the client's number
	s.earlier = b.shard.imported[b.index].ids
	r := reader{pos: b.First(), after: after}
	for e := range b.all {
		if !r.wants(e) {
			e.msg = 0
		}
		s.entries = append(s.entries, e)
	}
	s.pool.retain(s.entries)
	if q.Follower && b.isIncomplete() {
		s.AddHole()
	}
	return s
}

// remoteAbsence returns the absence of a client that has left this node at a position, and has come to another node.
func (b Buffer) remoteAbsence(q *Request, after uint32) absence {
	own := b.absence(b.isIdle())
	if !q.Poll {
		b.shorten(&own, after)
	}
	sentAt, number := b.shard.pool.config.Activity.last(q.Groups, q.ResumesBroadcasts, own.since, b.receivedAt(after))
	switch {
	case own.arrival.covers(sentAt, number):
		sentAt = 0
	case q.Poll && number > own.polled:
		own.since = sentAt - 1
	}
	return absence{remote: true, closed: own.closed, since: own.since, sentAt: sentAt}
}

// ResumeFrom fills out for a client with a position from another node. If s is nil, the client gets a gap and the
// messages since its login.
func (b Buffer) ResumeFrom(q *Request, s *Snapshot, out *Resume) {
	after, gap := q.LoginPos, true
	if s != nil {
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
		case e.msg == 0: // The client is connected, and was notified directly.
		case inSnapshot[e.id] && overflowed:
			entries = entries[:0]
		case e.id == 0 || !inSnapshot[e.id] && isAfter(r.pos, q.cut): // An entry without an ID is only on this node.
			entries = append(entries, e)
		}
	}
	return entries
}
