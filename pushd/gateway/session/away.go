package session

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// away is how far the connections of a loop have been sent to other nodes, while this
// one goes on. It takes who comes all the same: an EventSource that is refused does not
// try again.
type away struct {
	cursor uint32 // the next slot to look at; 0: a round is over
	since  uint32 // ms clock: when somebody was told last
	notice time.Duration
}

// awaySlots is the number of slots looked at in one call.
const awaySlots = 1 << 14

// SendAway asks up to n clients to connect elsewhere, and says goodbye to them after
// notice. It returns how many it asked. Call it on the loop, again and again: who is
// asked in one round may still be there, so that the next one begins when they have
// left.
func (t *Table) SendAway(n int, notice time.Duration) (asked int) {
	a, now := &t.away, reactor.MS(t.loop.Now())
	if a.cursor == 0 {
		if a.since != 0 && time.Duration(now-a.since)*time.Millisecond <= a.notice+t.loop.TickEvery()*2 {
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
			a.since, a.notice = max(1, now), notice
			asked++
		}
	}
	return asked
}

// sayDrain asks a client to connect elsewhere, and says goodbye after a time.
func (t *Table) sayDrain(slot uint32, c *conn.Conn, after time.Duration) {
	urls := t.node.Fleet.Dispatch.Away(t.node.Router.First(t.conns.Handle(slot), c.Users))
	t.out.Event(slot, c, protocol.Drain{After: after, URLs: urls})
	t.conns.Due(slot, conn.DueGoodbye, after)
}
