package position

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// A replay can be longer than the queue. The part that does not fit stays in the user's replay buffer, followed by
// new messages, and is fetched from there as the socket drains.

// ToUser delivers an ordinary message whose position in the user's replay buffer is at, which is zero if it has none.
// ToUser takes over the reference, and returns the outcome for the publisher's receipt.
func (t *Tracker) ToUser(slot uint32, c *conn.Conn, msg slab.Ref, at replay.Place) push.DropReason {
	if at.Pos != 0 && t.behind(slot) {
		t.queues.Bin().Release(msg)
		return receipt.Kept
	}
	if at.Pos != 0 && c.Is(conn.FlagResume) {
		isNew := t.advance(slot, c, at)
		if !isNew || t.skipBrought(slot, c, at.Pos) {
			t.queues.Bin().Release(msg)
			return push.DropNone
		}
	}
	return t.offerOnce(slot, c, msg, at.Number())
}

// NumberForPoll returns the position that a group message has for a poll, or 0. With that position, the next poll
// gets a gap if the response is lost.
func (t *Tracker) NumberForPoll(slot uint32, c *conn.Conn, m GroupMessage) uint32 {
	h := t.conns.Handle(slot)
	if !c.Is(conn.FlagResume) || t.behind(slot) || t.logs.replayable(h, m) {
		return 0
	}
	at := t.node.Router.ReservePos(h, c.Users)
	if at.Pos != 0 {
		t.advance(slot, c, at)
	}
	return at.Number()
}

// PollComplete records that a poll ends with all group messages and broadcasts that have reached its loop.
func (t *Tracker) PollComplete(slot uint32, c *conn.Conn) {
	t.node.Router.PollEnded(t.conns.Handle(slot), c.Users, t.groupsOf(c))
}

// behind reports whether new messages must wait in the replay buffer.
func (t *Tracker) behind(slot uint32) bool { return t.recalling(slot) || t.isReplaying(slot) }

func (t *Tracker) isReplaying(slot uint32) bool { return len(t.replaying) > 0 && t.replaying[slot] }

// bufferPosition returns the position of the last queued message, without the parts for the store.
func (t *Tracker) bufferPosition(slot uint32, c *conn.Conn) string {
	return string(wire.Pos{Epoch: wire.EpochWithSum(t.node.Epoch, t.out.SumNow(slot, c)), N: t.states[slot].place().Number()}.Append(nil))
}

// tellPosition returns the whole position for a control frame. The connection's queue must be empty.
func (t *Tracker) tellPosition(slot uint32, c *conn.Conn) string {
	return t.startAt(slot, c, t.states[slot].place())
}

// advance moves a connection to the position of a live message, and reports whether the message is new. It first
// queues earlier messages that have not arrived, because a publisher is late or the loop queue was full.
func (t *Tracker) advance(slot uint32, c *conn.Conn, at replay.Place) bool {
	switch cursor.Live(int64(int32(at.Pos-t.states[slot].queued)), false) {
	case cursor.None:
		return false
	case cursor.Fetch:
		missed, lacks := t.node.Router.Missed(t.conns.Handle(slot), c.Users, t.states[slot].queued, at.Pos)
		t.checkReplay(slot, c, lacks, "", "")
		for _, m := range missed {
			t.offerReplayed(slot, c, m)
		}
	}
	t.states[slot].moveTo(at)
	return true
}

// startAt puts a connection at a position of its replay buffer, and returns the whole position for the client.
func (t *Tracker) startAt(slot uint32, c *conn.Conn, at replay.Place) string {
	t.states[slot].moveTo(at)
	t.out.TellSum(slot, c)
	b := t.stored.table.sole(slot, c)
	if b == nil {
		return t.bufferPosition(slot, c)
	}
	b.pos = at.Number()
	return t.stored.frames.position(slot, c)
}

// replay queues as many messages of q as fit, and takes over all their references. See checkReplay for last and start.
func (t *Tracker) replay(slot uint32, c *conn.Conn, q *replay.Resume, last, start string) {
	t.countReturn(slot, c, q, last)
	t.checkReplay(slot, c, q.Gap, last, start)
	t.states[slot].moveTo(q.From())
	for i, m := range q.Messages {
		if c.Is(conn.FlagResume) && !t.queues.Room(&c.Queue, int(t.node.Messages.Meta(m.Msg).Len)) {
			for _, rest := range q.Messages[i:] {
				t.queues.Bin().Release(rest.Msg)
			}
			t.replaying[slot] = true
			return
		}
		t.offerReplayed(slot, c, m)
		t.states[slot].moveTo(m.Place)
	}
	delete(t.replaying, slot)
}

func (t *Tracker) offerReplayed(slot uint32, c *conn.Conn, m replay.Message) {
	if !t.dropDeleted(m.Msg) {
		t.offerOnce(slot, c, m.Msg, m.Number())
	}
}

// dropDeleted releases a replayed message if a back end has deleted it, and reports whether it did.
func (t *Tracker) dropDeleted(msg slab.Ref) bool {
	record := t.node.Router.Revocations
	if record.Latest() == 0 {
		return false
	}
	deleted := record.HidesTail(t.node.Messages.Tail(msg), t.publishedAt(msg).UnixMilli())
	if deleted {
		t.queues.Bin().Release(msg)
	}
	return deleted
}

// publishedAt falls back on the arrival of a message that a node of release 0.9.0 has passed on.
func (t *Tracker) publishedAt(msg slab.Ref) time.Time {
	meta := t.node.Messages.Meta(msg)
	if meta.Published != 0 {
		return time.UnixMicro(meta.Published)
	}
	return time.Now().Add(-time.Duration(t.node.Clock.Now() - meta.At))
}

func (t *Tracker) continueReplay(slot uint32, c *conn.Conn) {
	q := &replay.Resume{Gap: true, Pos: t.states[slot].queued, Skew: t.states[slot].skew} // with a further user there is no position to continue from
	if c.Is(conn.FlagResume) {
		q = t.node.Router.Continue(t.conns.Handle(slot), c.Users, t.states[slot].queued)
	}
	t.replay(slot, c, q, "", "")
	t.conns.MarkDirty(slot)
}
