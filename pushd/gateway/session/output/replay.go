package output

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// A replay can be longer than the queue. The part that does not fit stays in the user's replay
// ring, followed by new messages, and is fetched from there as the socket drains.

// Replaying reports whether a connection has not caught up with its replay ring.
func (o *Writer) Replaying(slot uint32) bool { return len(o.replaying) > 0 && o.replaying[slot] }

// Feed queues as much of a replay as there is room for, and takes over all its references.
func (o *Writer) Feed(slot uint32, c *conn.Conn, q *router.Resume) {
	c.Pos = q.From()
	for i, m := range q.Messages {
		if c.Is(conn.FlagResume) && !o.Queues.Room(&c.Queue, int(o.Messages.Meta(m.Msg).Len)) {
			for _, rest := range q.Messages[i:] {
				o.Queues.Bin().Release(rest.Msg)
			}
			o.replaying[slot] = true
			return
		}
		o.Offer(slot, c, m.Msg, m.Pos)
		c.Pos = m.Pos
	}
	delete(o.replaying, slot)
}

// ContinueReplay refills an empty queue, and reports whether there is more to write.
func (o *Writer) ContinueReplay(slot uint32, c *conn.Conn) bool {
	if c.State != conn.StateOpen || c.Is(conn.FlagDead) || c.Queue.Count > 0 {
		return false
	}
	q := &router.Resume{Gap: true, Pos: c.Pos} // with a further user there is no position to continue from
	if c.Is(conn.FlagResume) {
		q = o.Router.Continue(o.Handle(slot), c.Users, c.Pos)
	}
	if q.Gap {
		o.Event(slot, c, protocol.Gap{After: o.Position(c.Pos)})
	}
	o.Feed(slot, c, q)
	o.MarkDirty(slot)
	return true
}
