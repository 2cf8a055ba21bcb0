package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// framePosition is the position that a frame carries. It covers both the replay buffer and the store, because a
// client keeps only its last position.
type framePosition struct {
	inGroups bool
	shard    store.Shard // of groups
	pos      uint32
	stored   uint64
	groups   uint64
	came     uint64
	user     uint64 // the hash of the name
}

// trim omits the store's position at the time of the login, once the client's own positions are known.
func (p *framePosition) trim() {
	if p.stored != 0 && (p.groups != 0 || !p.inGroups) {
		p.came = 0
	}
}

// frames gives each frame its position, and notes the stored messages that were written.
type frames struct {
	conns  *conn.Records
	out    *output.Writer
	node   *conn.Core
	store  *conn.Store
	shards *shards
	due    *dueReads
	table  boxTable

	frame framePosition // see BeginFrames
}

// lastWritten sets p to the position after the last written frame. It returns false if the connection's position
// has no part for the store.
func (fr *frames) lastWritten(slot uint32, c *conn.Conn, p *framePosition) bool {
	if c.Is(conn.FlagGuest) {
		return fr.guestPosition(slot, c, p)
	}
	b := fr.table.sole(slot, c)
	if b == nil {
		return false
	}
	b.settle(c)
	*p = framePosition{pos: b.pos, stored: b.sent, came: b.Came, user: b.user}
	if g := fr.table.box(slot, toGroups); g != nil {
		g.settle(c)
		p.inGroups = true
		p.groups = g.sent
		p.shard = g.shard
		if g.sent == 0 && g.shard == b.shard && g.Came > store.CameFirst { // a restore gives each mailbox its own start
			p.came = min(p.came, g.Came)
		}
	}
	p.trim()
	return true
}

// position returns lastWritten as text, or "".
func (fr *frames) position(slot uint32, c *conn.Conn) string {
	var p framePosition
	if !fr.lastWritten(slot, c, &p) {
		return ""
	}
	epoch := wire.EpochWithSum(fr.node.Epoch, fr.out.SumNow(slot, c))
	return string(wire.Pos{Epoch: epoch, N: p.pos, Stored: p.stored, Groups: p.groups, Came: p.came, Owner: wire.OwnerOf(p.user), Proof: fr.out.Proof(slot)}.Append(nil))
}

// BeginFrames implements output.Positions.
func (fr *frames) BeginFrames(slot uint32, c *conn.Conn) bool {
	return fr.lastWritten(slot, c, &fr.frame)
}

// Stamp implements output.Positions.
func (fr *frames) Stamp(n *queue.Node, f *wire.Frame) {
	p := &fr.frame
	at := fr.node.Messages.Origin(n.Msg)
	f.Sum = 0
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
	case n.Sum == 0:
		return // an ordinary group message or broadcast
	}
	p.trim()
	f.Sum = n.Sum
	f.Pos = p.pos
	f.Stored = p.stored
	f.Groups = p.groups
	f.Came = p.came
	f.Owner = wire.OwnerOf(p.user)
}

// Written implements output.Positions.
func (fr *frames) Written(slot uint32, c *conn.Conn, n *queue.Node) {
	at := fr.node.Messages.Origin(n.Msg)
	if at.Seq == 0 {
		if b := fr.table.sole(slot, c); b != nil && n.Pos != 0 {
			b.pos = n.Pos
		}
		return
	}
	b := fr.table.boxOf(slot, at)
	if b == nil {
		return
	}
	fr.conns.AwaitAck(slot, c)
	b.sent = at.Seq
	b.waiting = max(b.waiting, 1) - 1 // the user may have logged out and in meanwhile
	if b.marked < uint8(len(b.marks)) {
		b.marked++ // otherwise the last mark is overwritten, and an ack for it covers fewer messages
	}
	b.marks[b.marked-1] = at.Seq
	b.seqs[b.marked-1] = n.Seq
	if b.waiting == 0 && b.Behind() {
		fr.due.schedule(slot)
	}
}

// Position returns a connection's position after its last written frame, or "" if that has no part for the store.
func (m *Set) Position(slot uint32, c *conn.Conn) string { return m.frames.position(slot, c) }

// SetNumber sets the part of Position for the user's log. It returns false if the position has no part for the store.
func (m *Set) SetNumber(slot uint32, c *conn.Conn, number uint32) bool {
	b := m.table.sole(slot, c)
	if b != nil {
		b.pos = number
	}
	return b != nil
}
