package session

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// A replay can be longer than the queue. The part that does not fit stays in the user's replay
// ring, followed by new messages, and is fetched from there as the socket drains.

// replays reports whether a connection has not caught up with its replay ring.
func (o *output) replays(slot uint32) bool { return len(o.replaying) > 0 && o.replaying[slot] }

// feed queues as much of a replay as there is room for, and takes over all its references.
func (o *output) feed(slot uint32, c *Conn, q *router.Resume) {
	c.pos = q.From()
	for i, m := range q.Messages {
		if c.is(flagResume) && !o.queues.Room(&c.queue, int(o.Messages.Meta(m.Msg).Len)) {
			for _, rest := range q.Messages[i:] {
				o.queues.Bin().Release(rest.Msg)
			}
			o.replaying[slot] = true
			return
		}
		o.offer(slot, c, m.Msg, m.Pos)
		c.pos = m.Pos
	}
	delete(o.replaying, slot)
}

// continueReplay refills an empty queue, and reports whether there is more to write.
func (o *output) continueReplay(slot uint32, c *Conn) bool {
	if c.state != StateOpen || c.is(flagDead) || c.queue.Count > 0 {
		return false
	}
	q := &router.Resume{Gap: true, Pos: c.pos} // with a further user there is no position to continue from
	if c.is(flagResume) {
		q = o.Router.Continue(o.handle(slot), c.users, c.pos)
	}
	if q.Gap {
		o.event(slot, c, protocol.Gap{After: o.position(c.pos)})
	}
	o.feed(slot, c, q)
	o.markDirty(slot)
	return true
}
