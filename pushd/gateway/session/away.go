package session

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// away is how far the connections of a loop have been sent to other nodes, while this
// one goes on. It takes who comes all the same: an EventSource that is refused does not
// try again.
type away struct {
	cursor uint32 // the next slot to look at; 0: a round is over
	until  uint64 // the tick of the last goodbye to a client that has been asked
}

// awaySlots is the number of slots looked at in one call.
const awaySlots = 1 << 14

// SendAway asks up to n clients to connect elsewhere, and says goodbye to them after
// notice. It returns how many it asked. Call it repeatedly on the loop. A round over the
// connections begins after the last goodbye of the previous one, so no client is asked twice.
func (t *Table) SendAway(n int, notice time.Duration) (asked int) {
	a := &t.away
	if a.cursor == 0 {
		if !t.conns.Passed(a.until) {
			return 0
		}
		a.cursor = 1
	}
	for looked := 0; asked < n && looked < awaySlots; looked++ {
		if a.cursor >= t.conns.High() {
			a.cursor = 0
			return asked
		}
		slot := a.cursor
		a.cursor++
		if c := t.conns.Conn(slot); c.State() == conn.StateOpen {
			t.sayDrain(slot, c, notice)
			a.until = max(a.until, t.conns.DueAt(notice))
			asked++
		}
	}
	return asked
}

// sayDrain asks a client to connect elsewhere, and says goodbye after a time.
func (t *Table) sayDrain(slot uint32, c *conn.Conn, after time.Duration) {
	urls := t.node.Fleet.Dispatch.Away(t.node.Router.First(t.conns.Handle(slot), c.Users))
	t.out.Event(slot, c, protocol.Drain{After: after, URLs: urls})
	c.Clear(conn.FlagKeep) // a poll may end before the goodbye, and the next one must choose a node again
	t.conns.Due(slot, conn.DueGoodbye, after)
}
