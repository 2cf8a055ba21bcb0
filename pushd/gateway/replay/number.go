package replay

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Place is a position of a buffer, with what turns it into the number that clients see.
//
// On a node without peers, the number is the position. In a fleet, it is a random start plus a step for each message,
// which depends only on the message. A standby that has had the same messages arrives at the same number, in whatever
// order they came. Every other entry adds 1, which gives a number that the standby does not know.
type Place struct{ Pos, Skew uint32 }

// Number returns the N of the position's text.
func (p Place) Number() uint32 { return p.Pos + p.Skew }

// SetInFleet says whether further numbers are sums.
func (p *Pool) SetInFleet(inFleet bool) { p.inFleet.Store(inFleet) }

// skewOf returns by how much an entry changes the skew.
func (p *Pool) skewOf(e entry) uint32 {
	if e.id <= segmentMax || !p.inFleet.Load() {
		return 0
	}
	return uint32(cursor.Step(e.id)) - 1
}

// Head returns the newest position.
func (b Buffer) Head() Place { return Place{b.pos, b.skew} }

// Renumbered reports that the standby's number may differ from Head.
func (b Buffer) Renumbered() {
	if b.shard.pool.inFleet.Load() && b.shard.Renumbered != nil {
		b.shard.Renumbered(b.owner)
	}
}

// skews returns the skews of the positions from First to Pos, or nil if all are 0.
func (b Buffer) skews() []uint64 {
	switch {
	case b.skew == 0 && (b.count == 0 || b.firstSkew == 0):
		return nil
	case b.count == 0:
		return []uint64{uint64(b.skew)}
	}
	all := append(make([]uint64, 0, b.count+1), uint64(b.firstSkew))
	for e := range b.all {
		all = append(all, uint64(e.skew))
	}
	return all
}

func skewAt(skews []uint64, i int) uint32 {
	if i >= len(skews) {
		return 0
	}
	return uint32(skews[i])
}

// placeAt needs a position from First to Pos.
func (b Buffer) placeAt(pos uint32) Place { return Place{pos, skewAt(b.skews(), int(pos-b.First()))} }

// findNumber returns the position of a number, given the skews of the positions up to last. Positions with the same
// number stand for the same messages. The oldest one claims the least about the client.
func findNumber(number, last uint32, skews []uint64) (pos uint32, ok bool) {
	for i, skew := range skews {
		if pos = last - uint32(len(skews)-1-i); pos+uint32(skew) == number {
			return pos, true
		}
	}
	return number, skews == nil
}

// positionOf returns the position of a client's number. ok is false if the number is from an earlier buffer, whose
// standby may still know it.
func (b Buffer) positionOf(number uint32) (pos uint32, ok bool) {
	pos, ok = findNumber(number, b.pos, b.skews())
	switch {
	case ok:
		return pos, true
	case number == 0: // from the beginning
		return b.base, true
	}
	return b.First() - 1, b.First() != b.base
}

// Recent calls f with the messages that lead to Head, the newest first, until f returns false. They end at an entry
// that a standby cannot count. A segment repeats messages, which f gets once.
func (b Buffer) Recent(f func(msg slab.Ref, mark uint64) bool) {
	seen := map[uint64]bool{}
	for _, e := range slices.Backward(slices.Collect(b.all)) {
		if e.segmentLength() > 0 || seen[e.id] {
			continue
		}
		seen[e.id] = true
		if e.msg == 0 || e.id <= segmentMax || !f(e.msg, e.id) {
			return
		}
	}
}

// HeldMessage is a message of a standby's log.
type HeldMessage struct {
	Mark uint64
	// Restore returns the message with one reference, or 0.
	Restore func() slab.Ref
}

// SnapshotOfHeld responds to a request with a standby's log, whose last message leads to one of the numbers in heads.
// A position that is not in the log is older than a full log, and otherwise gives nil. A standby cannot tell when the
// client has left, so any fan-out that the client does not resume by itself is a gap. broadcasts says that there may
// have been a broadcast.
func (p *Pool) SnapshotOfHeld(q *Request, heads []uint64, messages []HeldMessage, broadcasts bool) *Snapshot {
	missed, number := 0, q.After
	for !slices.ContainsFunc(heads, func(head uint64) bool { return uint32(head) == number }) {
		if missed++; missed > len(messages) {
			if len(messages) < max(1, int(p.config.MessagesMax.Get())) {
				return nil
			}
			break
		}
		number += uint32(cursor.Step(messages[len(messages)-missed].Mark))
	}
	now := max(2, p.config.Clock())
	s := &Snapshot{User: q.User, pool: p, pos: q.After + uint32(missed), held: true, absence: absence{remote: true, since: now - 1}}
	if len(q.Groups) > 0 || broadcasts && !q.ResumesBroadcasts {
		s.absence.sentAt = now
	}
	for i, m := range messages {
		e := entry{id: m.Mark}
		if i >= len(messages)-missed {
			e.msg = m.Restore()
		}
		s.entries = append(s.entries, e)
	}
	return s
}

// Last is what remains of an idle buffer on a node without peers.
type Last struct {
	pos, skew, idleAt, leftAt uint32
	polled                    uint64
}

// Last returns false if a client at the newest position would get a gap.
func (b Buffer) Last() (Last, bool) {
	return Last{b.pos, b.skew, b.idleAt, b.leftAt, b.polled}, !b.isIncomplete()
}

// Continue makes a new buffer the successor of one whose user has had no message since.
func (b Buffer) Continue(last Last) {
	b.pos, b.base, b.skew = last.pos, last.pos, last.skew
	b.leftAt, b.polled = last.leftAt, last.polled
	b.setIdle(last.idleAt)
}
