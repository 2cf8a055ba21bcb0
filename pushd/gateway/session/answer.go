package session

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// How late a client reads does not show here before the buffers of two kernels
// are full, which may take a minute. The answer to a ping comes from behind
// them: WebSocket clients that are sent much are asked for one every few
// seconds, the others as often as the heartbeat asks.
const (
	lateLeast  = 1000 // ms that an answer is due from which on a client is late
	lateMax    = 1000 // clients of a loop that are followed
	busyRound  = 4000 // ms in which each busy client is asked once
	busyLeast  = 5.0  // messages per second of a busy client
	steadyOut  = 0.5  // messages per second from which on there is something to be late with
	answerUnit = 100  // ms, of Conn.answer
)

// answers measures by them how late clients read.
type answers struct {
	*records
	out        *output
	late       []uint32 // slots of clients that read late
	lateAt     uint32   // ms clock of the last look at them
	busyCursor uint32   // of the search for clients to ask
	latePage   atomic.Pointer[[]stats.Late]
}

// ask sends a ping, unless something is in its way; then what waits tells more.
func (a *answers) ask(slot uint32, c *Conn) bool {
	if c.ctlLen > 0 || c.queue.HeadOff > 0 || c.is(flagBlocked) {
		return false
	}
	a.totals.Pings++
	if c.protocol().Duplex && c.asked == 0 {
		c.asked = max(1, a.nowMS)
		a.due(slot, dueAnswer, lateLeast*time.Millisecond+a.Loop.TickEvery())
	}
	ping := c.protocol().Ping(a.scratch[:0])
	if c.is(flagTextPing) {
		ping = c.protocol().Encode(ping, protocol.Ping{})
	}
	a.out.control(slot, c, ping)
	return true
}

// Ask asks a WebSocket client for an answer now, if it owes none. Call it on
// the loop.
func (a *answers) Ask(h push.Handle) {
	if c := a.at(h); c != nil && c.state == StateOpen && c.protocol().Duplex && c.asked == 0 {
		a.ask(h.Slot(), c)
	}
}

// answered notes how long the client took.
func (a *answers) answered(c *Conn) {
	if c.asked != 0 {
		c.answer, c.asked = uint16(min((a.nowMS-c.asked)/answerUnit, 1<<16-1)), 0
	}
}

// lateBy is how long ago, in ms, what the client reads now was written: the
// time of its last answer, or that since the first ping without one.
func (c *Conn) lateBy(nowMS uint32) uint32 {
	late := uint32(c.answer) * answerUnit
	if c.asked != 0 && !c.unfinished() {
		late = max(late, nowMS-c.asked)
	}
	return late
}

// readsLate tells that a client is late with messages, though its host is
// there: it has acknowledged something since it was asked.
func (a *answers) readsLate(c *Conn) bool {
	late := c.lateBy(a.nowMS)
	w := a.queues.Window(&c.queue)
	if c.state != StateOpen || late < lateLeast || w == nil || w.Rate(decay.QuantityOut, 1, a.nowMS) < steadyOut {
		return false
	}
	info, ok := a.tcpInfo(int(c.fd))
	return ok && info.Last_ack_recv <= late+1 && // on a fast way in the same millisecond
		late >= lateLeast+3*info.Rtt/1000 // and not just far away
}

// unanswered begins to follow a client that owes an answer for long.
func (a *answers) unanswered(slot uint32, c *Conn) {
	if len(a.late) < lateMax && !slices.Contains(a.late, slot) && a.readsLate(c) {
		a.late = append(a.late, slot)
	}
}

// followLate tells others once a second who is late, and asks again who has
// answered.
func (a *answers) followLate() {
	if a.nowMS-a.lateAt < lateLeast {
		return
	}
	a.lateAt = a.nowMS
	if len(a.late) == 0 {
		a.latePage.Store(nil)
		return
	}
	page := make([]stats.Late, 0, len(a.late))
	a.late = slices.DeleteFunc(a.late, func(slot uint32) bool {
		c := &a.conns[slot]
		if !a.readsLate(c) {
			return true
		}
		page = append(page, stats.Late{Slot: slot, Since: a.nowMS - c.lateBy(a.nowMS)})
		if c.asked == 0 {
			a.ask(slot, c)
		}
		return false
	})
	a.latePage.Store(&page)
}

// Late are the clients that read late, as of the last second. From any
// goroutine.
func (a *answers) Late() []stats.Late {
	if page := a.latePage.Load(); page != nil {
		return *page
	}
	return nil
}

// askBusy asks a share of the clients that are sent much. It reads a dense
// column and touches only theirs.
func (a *answers) askBusy() {
	used := a.Cols.WinUsed.Load()
	floor := decay.Floor10(busyLeast, uint64(a.Loop.Now())/1e6)
	for n := used*uint32(a.Loop.TickEvery().Milliseconds())/busyRound + 1; n > 0 && used > 0; n-- {
		if a.busyCursor++; a.busyCursor >= used {
			a.busyCursor = 0
		}
		key, owner := a.Cols.Keys[a.busyCursor].Out10, atomic.LoadUint32(&a.Cols.Owner[a.busyCursor])
		if key == 0 || owner == 0 || !decay.AtLeast(key, floor) {
			continue
		}
		switch c := &a.conns[owner-1]; {
		case c.state != StateOpen || !c.protocol().Duplex:
		case c.asked != 0:
			a.unanswered(owner-1, c)
		default:
			a.ask(owner-1, c)
		}
	}
}
