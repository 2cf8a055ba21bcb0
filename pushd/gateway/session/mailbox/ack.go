package mailbox

import (
	"fmt"

	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Place is how far a client is: a frame tells of its ring and of its inbox, whichever of
// both it is from, since clients keep the last position only.
type Place struct {
	On       bool
	inGroups bool
	shard    store.Shard // of groups
	pos      uint32
	stored   uint64
	groups   uint64
	came     uint64
	user     uint64 // hash of the name
}

// trim leaves out where the client came in once it is known how far it is.
func (p *Place) trim() {
	if p.stored != 0 && (p.groups != 0 || !p.inGroups) {
		p.came = 0
	}
}

// Place is that of what was sent last.
func (m *Set) Place(slot uint32, c *conn.Conn) (p Place) {
	if b := m.sole(slot, c); b != nil {
		b.settle(c)
		p = Place{On: true, pos: b.pos, stored: b.sent, came: b.Came, user: b.user}
		g := m.box(slot, toGroups)
		if p.inGroups = g != nil; p.inGroups {
			g.settle(c)
			p.groups, p.shard = g.sent, g.shard
		}
		p.trim()
	}
	return p
}

// SetReplayPos sets the part of a connection's position that refers to its replay buffer. It returns
// false if the position has no other part.
func (m *Set) SetReplayPos(slot uint32, c *conn.Conn, pos uint32) bool {
	b := m.sole(slot, c)
	if b != nil {
		b.pos = pos
	}
	return b != nil
}

// Advance goes on to the next message of a queue, and gives its frame its position.
func (m *Set) Advance(p *Place, n *queue.Node, f *wire.Frame) {
	at := m.Messages.Origin(n.Msg)
	switch {
	case at.Seq != 0 && at.User == toGroups && store.ShardOf(at.Seq) != p.shard:
		return
	case at.Seq != 0 && at.User == toGroups:
		p.groups = at.Seq
	case at.Seq != 0 && at.User != p.user:
		return // for a user who has logged out
	case at.Seq != 0:
		p.stored = at.Seq
	case n.Pos != 0:
		p.pos = n.Pos
	default:
		return // to many
	}
	p.trim()
	f.Pos, f.Stored, f.Groups, f.Came = p.pos, p.stored, p.groups, p.came
	f.Owner = wire.OwnerOf(p.user)
}

// Written notes that a message is in the socket. pos is its position in the ring.
func (m *Set) Written(slot uint32, c *conn.Conn, msg slab.Ref, seq, pos uint32) {
	at := m.Messages.Origin(msg)
	if at.Seq == 0 {
		if b := m.sole(slot, c); b != nil && pos != 0 {
			b.pos = pos
		}
		return
	}
	b := m.boxOf(slot, at)
	if b == nil {
		return
	}
	b.sent = at.Seq
	b.waiting = max(b.waiting, 1) - 1 // it may have logged out and in meanwhile
	if b.marked < uint8(len(b.marks)) {
		b.marked++ // else the last one moves on: an ack in between counts less
	}
	b.marks[b.marked-1], b.seqs[b.marked-1] = at.Seq, seq
	if b.waiting == 0 && b.Behind() {
		m.Look(slot)
	}
}

// Ack takes the word of a client that it has had all frames up to seq.
func (m *Set) Ack(slot uint32, c *conn.Conn, seq uint32) {
	if m.First == nil {
		return
	}
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		b := &m.Boxes[i]
		n := uint8(0)
		for n < b.marked && int32(seq-b.seqs[n]) >= 0 {
			n++
		}
		if n == 0 {
			continue
		}
		if b.user == toGroups {
			m.ackGroups(slot, c, b.marks[n-1])
		} else {
			m.ackUser(slot, c, b, b.marks[n-1])
		}
		copy(b.marks[:], b.marks[n:])
		copy(b.seqs[:], b.seqs[n:])
		b.marked -= n
		m.Touched(slot)
	}
}

// AckPos takes the word of a client that it has had all up to a position.
func (m *Set) AckPos(slot uint32, c *conn.Conn, pos string) error {
	p, ok := wire.ParsePos(pos)
	b := m.sole(slot, c)
	if !ok {
		return fmt.Errorf("%.40q is not a valid position; send the pos field of a received frame", pos)
	}
	if b != nil && p.Foreign(wire.OwnerOf(b.user)) {
		return fmt.Errorf("position %.40q belongs to another user; send the pos field of a frame received on this connection", pos)
	}
	if b != nil && p.Stored > 0 {
		m.ackUser(slot, c, b, min(p.Stored, b.At))
	}
	if g := m.box(slot, toGroups); b != nil && g != nil && g.Known && p.Groups > 0 {
		m.ackGroups(slot, c, min(p.Groups, g.At))
	}
	return nil
}

// ackUser passes on that the user of a mailbox has all stored messages up to a position.
func (m *Set) ackUser(slot uint32, c *conn.Conn, b *mailbox, seq uint64) {
	user := m.nameOf(slot, c, b.user)
	m.Shared.Inbox.Ack(user, seq)
	if rec := &m.Recording; seq > 0 && rec.On() {
		rec.User = append(rec.User[:0], user...)
		rec.Add(&history.Entry{At: m.Clock.Now(), Kind: history.Acked, Ref: uint64(m.Handle(slot)), Seq: seq, User: rec.User})
	}
}
