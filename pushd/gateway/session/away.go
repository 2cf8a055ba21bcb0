package session

import (
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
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
	a, now := &t.away, reactor.MS(t.Loop.Now())
	if a.cursor == 0 {
		if a.since != 0 && time.Duration(now-a.since)*time.Millisecond <= a.notice+t.Loop.TickEvery()*2 {
			return 0
		}
		a.cursor = 1
	}
	for looked := 0; asked < n && looked < awaySlots; looked++ {
		if a.cursor >= t.slots.High() {
			a.cursor = 0
			return asked
		}
		slot := a.cursor
		a.cursor++
		if c := &t.conns[slot]; c.state == StateOpen {
			t.sayDrain(slot, c, notice)
			a.since, a.notice = max(1, now), notice
			asked++
		}
	}
	return asked
}

// sayDrain asks a client to connect elsewhere, and says goodbye after a time.
func (t *Table) sayDrain(slot uint32, c *Conn, after time.Duration) {
	urls := t.Dispatch.Away(t.Router.First(t.handle(slot), c.users))
	t.out.event(slot, c, protocol.Drain{After: after, URLs: urls})
	t.due(slot, dueGoodbye, after)
}

// dispatch tells a user where to connect, and ends the connection.
func (h *handshakes) dispatch(slot uint32, r *wire.Request, user string) {
	where, no := h.Dispatch.Where(user, r.Region)
	if no != nil {
		h.reject(slot, push.CloseBadRequest, &wire.HTTPError{Status: no.Status, Code: no.Code, Message: no.Message, RetryAfter: h.retryAfter()}, r)
		return
	}
	body, _ := json.Marshal(where) // strings and numbers
	h.out.control(slot, &h.conns[slot], wire.AppendJSON(h.scratch[:0], r, append(body, '\n')))
	h.out.end(slot, answered, push.CloseClient, "dispatch")
}
