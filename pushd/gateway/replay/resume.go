package replay

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// Resume describes a client that logs in, and receives the messages that the client has missed.
type Resume struct {
	HasPos bool     // the client has sent a position
	Epoch  bool     // that position is from this run of this node
	After  uint32   // the position's number; Connect replaces it with the position
	Groups []string // the client's groups whose messages are not replayed
	Poll   bool
	// ResumesBroadcasts says that the client has a position among the broadcasts, so they cause no gap.
	ResumesBroadcasts bool

	Messages []Message // oldest first; the caller owns one reference to each
	Gap      bool      // Messages may be incomplete
	Overflow uint32    // at least so many messages are missing, because a buffer was too small
	Dropped  uint32    // see Buffer.NoteDrops
	Pos      uint32    // the newest position; live messages have later positions
	Skew     uint32    // of Pos
	// Brought has the IDs of the client's messages from another node, if the user's other clients may still need them.
	Brought []uint64

	from    Place // before Messages
	absence absence
}

// Message is a replayed message.
type Message struct {
	Msg slab.Ref
	Place
}

// From returns the client's position until the first of Messages has arrived.
func (q *Resume) From() Place {
	if len(q.Messages) > 0 {
		return q.from
	}
	return Place{q.Pos, q.Skew}
}

// awaySince returns the time from which on the client may have missed fan-outs. See Activity.Missed for timeout.
func (q *Resume) awaySince(timeout uint32) uint32 {
	if q.Poll && q.absence.closed {
		return q.absence.since
	}
	return q.absence.since - timeout
}

// Pause returns the time since the client's last connection closed, if that is known. now is the ms clock.
func (q *Resume) Pause(now uint32) (pause time.Duration, known bool) {
	return time.Duration(msclock.Since(now, q.absence.since)) * time.Millisecond, q.absence.closed
}

// endAt sets the position that the client has after the replay.
func (q *Resume) endAt(p Place) {
	q.Pos, q.Skew = p.Pos, p.Skew
	if len(q.Messages) > 0 {
		q.Messages[len(q.Messages)-1].Place = p
	}
}

// SkipHole moves the client past a new hole, for which it gets a gap now. It does nothing if a message came first.
func (q *Resume) SkipHole(hole uint32) {
	if hole == q.Pos+1 {
		q.endAt(Place{hole, q.Skew})
	}
}

// reader selects the entries that a client at the position after must get.
type reader struct {
	pos   uint32 // of the last entry that was passed to wants
	after uint32
	skip  uint32 // the rest of another client's segment
}

// wants must be called with every entry in order.
func (r *reader) wants(e entry) bool {
	r.pos++
	switch {
	case !isAfter(r.pos, r.after):
		return false
	case r.skip > 0:
		r.skip--
		return false
	}
	r.skip = e.segmentLength()
	return r.skip == 0
}

// Connect records a new connection of the user, and fills q. q is nil if the client does not resume.
func (b Buffer) Connect(q *Resume) {
	if q != nil && q.Epoch {
		q.After, q.Epoch = b.positionOf(q.After)
	}
	wasIdle := b.isIdle()
	b.shard.idle.remove(b.index)
	if wasIdle && (q == nil || !q.Epoch) { // The client that left is another client, and is still away.
		b.clientLeft(b.idleAt)
	}
	if q == nil {
		return
	}
	b.endAbsence(q, wasIdle)
	b.StartLive(q)
	switch {
	case !q.HasPos:
	case !q.Epoch || isAfter(q.After, b.pos):
		q.Gap = true
	default:
		b.Replay(q.After, q)
		q.Dropped = b.shard.dropped[b.index]
		delete(b.shard.dropped, b.index)
	}
}

// StartLive fills q for a client that has missed nothing.
func (b Buffer) StartLive(q *Resume) {
	if b.count > 0 {
		b.touch()
	}
	q.Messages, q.Gap = nil, false
	q.endAt(b.Head())
}

// Replay fills q with the messages after a position.
func (b Buffer) Replay(after uint32, q *Resume) {
	messages, expired, holes := b.read(after, b.pos)
	q.Messages = messages
	q.Overflow = 0
	if b.hasDropped(after) && !isAfter(b.base, after) { // an earlier position is from a buffer that has expired
		q.Overflow = b.First() - after
	}
	q.Gap = expired || holes || b.hasDropped(after)
	if len(messages) > 0 {
		q.from = b.placeAt(messages[0].Pos - 1)
	}
	q.endAt(b.Head())
}

// Between returns the messages between two positions for a connected client, with one reference each.
// A hole is no gap for that client, which was notified directly.
func (b Buffer) Between(after, before uint32) (messages []Message, gap bool) {
	if isAfter(b.base, after) {
		after = b.base
	}
	messages, expired, _ := b.read(after, before-1)
	return messages, expired || b.hasDropped(after) && isAfter(before-1, after)
}

// hasDropped reports whether the entry after a position is gone.
func (b Buffer) hasDropped(after uint32) bool {
	return cursor.Replay(int64(int32(after-b.First()))) == cursor.Gap
}

// read retains the messages after one position, up to and including another.
func (b Buffer) read(after, last uint32) (out []Message, expired, holes bool) {
	if after == last {
		return nil, false, false
	}
	messages, now := b.shard.pool.config.Messages, b.shard.now()
	r := reader{pos: b.First(), after: after}
	for e := range b.all {
		switch {
		case !isAfter(last, r.pos):
			return out, expired, holes
		case !r.wants(e):
		case e.msg == 0:
			holes = true
		case messages.Meta(e.msg).Deadline != 0 && !isAfter(messages.Meta(e.msg).Deadline, now):
			expired = true
		default:
			messages.Retain(e.msg, 1)
			out = append(out, Message{e.msg, Place{r.pos, e.skew}})
		}
	}
	return out, expired, holes
}
