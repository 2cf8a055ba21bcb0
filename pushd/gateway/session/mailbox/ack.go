package mailbox

import (
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Acks passes the acknowledgements of a loop's clients to the store.
type Acks struct {
	conns   *conn.Records
	store   *conn.Store
	history *instrument.History
	follows *follows
	table   boxTable
}

// Ack acknowledges the stored messages in all frames up to seq.
func (a *Acks) Ack(slot uint32, seq uint32) {
	if !a.table.exists() {
		return
	}
	for b := range a.table.of(slot) {
		n := uint8(0)
		for n < b.marked && int32(seq-b.seqs[n]) >= 0 {
			n++
		}
		if n == 0 {
			continue
		}
		if b.user == toGroups {
			a.ackGroups(slot, b, b.marks[n-1])
		} else {
			a.ackUser(slot, b, b.marks[n-1])
		}
		copy(b.marks[:], b.marks[n:])
		copy(b.seqs[:], b.seqs[n:])
		b.marked -= n
	}
}

// ErrAckAhead means that only a part of a position was acknowledged. The position comes from an earlier connection.
var ErrAckAhead = errors.New("this connection has not read the store up to that position yet: send the ack again")

// AckPos acknowledges the stored messages up to a position, as far as the connection has been sent them.
func (a *Acks) AckPos(slot uint32, c *conn.Conn, pos string) error {
	p, ok := wire.ParsePos(pos)
	b := a.table.sole(slot, c)
	if !ok {
		return fmt.Errorf("%.40q is not a valid position; send the pos field of a received frame", pos)
	}
	if b != nil && p.Foreign(wire.OwnerOf(b.user)) {
		return fmt.Errorf("position %.40q belongs to another user; send the pos field of a frame received on this connection", pos)
	}
	if b == nil {
		return nil
	}
	if p.Stored > 0 {
		a.ackUser(slot, b, min(p.Stored, b.At))
	}
	g := a.table.box(slot, toGroups)
	if g != nil && g.Known && p.Groups > 0 {
		a.ackGroups(slot, g, min(p.Groups, g.At))
	}
	if b.hasYetToReach(p.Stored) || g != nil && g.hasYetToReach(p.Groups) {
		return ErrAckAhead
	}
	return nil
}

func (b *mailbox) hasYetToReach(seq uint64) bool { return seq > 0 && b.Behind() && !b.Has(seq) }

// ackUser sends a user's acknowledgement to the store.
func (a *Acks) ackUser(slot uint32, b *mailbox, seq uint64) {
	b.acked = max(b.acked, seq)
	user := nameOf(a.conns, slot, b.user)
	a.store.Inbox.Ack(user, seq)
	a.history.Acked(a.conns.Handle(slot), user, seq)
}

// Acknowledged returns the positions that a connection has acknowledged, by their names in the store. known is
// false if the node cannot tell yet which of the users follow groups.
func (a *Acks) Acknowledged(slot uint32) (acks map[string]uint64, known bool) {
	if !a.table.exists() {
		return nil, true
	}
	acks = map[string]uint64{}
	for b := range a.table.of(slot) {
		switch {
		case b.acked == 0:
		case b.user != toGroups:
			acks[nameOf(a.conns, slot, b.user)] = b.acked
		default:
			for _, user := range a.conns.Users(slot) {
				if !a.store.Inbox.FollowsKnown(user) {
					return nil, false
				}
				if len(a.store.Inbox.Follows(user)) > 0 {
					acks[store.GroupsOf(user)] = b.acked
				}
			}
		}
	}
	return acks, true
}

// ackGroups sends an acknowledgement of group messages to the store, which needs it only for followers.
func (a *Acks) ackGroups(slot uint32, b *mailbox, seq uint64) {
	b.acked = max(b.acked, seq)
	for _, user := range a.follows.followers(slot) {
		a.store.Inbox.Ack(store.GroupsOf(user), seq)
	}
}

// acknowledge records that the user has all messages up to where the mailbox started.
func (a *Acks) acknowledge(slot uint32, b *mailbox) {
	b.unacked = false
	if b.user == toGroups {
		a.ackGroups(slot, b, b.At)
	} else {
		a.ackUser(slot, b, b.At)
	}
}

// AckWithoutSession acknowledges a user's stored messages up to a position. It returns false, and does nothing, while
// the node has not read the store that far.
func (m *Set) AckWithoutSession(slot uint32, user string, p wire.Pos) (done bool) {
	newest := max(p.Stored, p.Groups)
	shard := m.shards.shardOf(user)
	if newest == 0 || !m.store.Exists() || store.ShardOf(newest) != shard {
		return true
	}
	inbox := m.store.Inbox
	if newest > m.shards.reader(shard).Last() || !inbox.FollowsKnown(user) {
		return false
	}
	if !wire.IsFrom(p.Epoch, m.node.Epoch) && inbox.Alone() && newest > inbox.Began() { // see checkEarlier
		return true
	}
	if p.Stored > 0 {
		inbox.Ack(user, p.Stored)
		m.acks.history.Acked(m.conns.Handle(slot), user, p.Stored)
	}
	mayFollow := inbox.Prepares() || len(inbox.Follows(user)) > 0 // a gateway knows only the follows of its own users
	if p.Groups > 0 && mayFollow {
		inbox.Ack(store.GroupsOf(user), p.Groups)
	}
	return true
}
