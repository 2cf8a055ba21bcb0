package heartbeat

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// How late a client reads does not show here before the buffers of two kernels
// are full, which may take a minute. The answer to a ping comes from behind
// them: WebSocket clients that are sent much are asked for one every few
// seconds, the others as often as the heartbeat asks.
const (
	lateLeast = 1000 // ms that an answer is due from which on a client is late
	lateMax   = 1000 // clients of a loop that are followed
	busyRound = 4000 // ms in which each busy client is asked once
	busyLeast = 5.0  // messages per second of a busy client
	steadyOut = 0.5  // messages per second from which on there is something to be late with
)

// Answers measures by them how late clients read.
type Answers struct {
	*conn.Records
	out        *output.Writer
	late       []uint32 // slots of clients that read late
	lateAt     uint32   // ms clock of the last look at them
	busyCursor uint32   // of the search for clients to ask
	latePage   atomic.Pointer[[]stats.Late]
}

// NewAnswers returns the measurement of late readers for a loop.
func NewAnswers(r *conn.Records, out *output.Writer) *Answers { return &Answers{Records: r, out: out} }

// SendPing sends a ping, unless something is in its way; then what waits tells more.
func (a *Answers) SendPing(slot uint32, c *conn.Conn) bool {
	if c.CtlLen > 0 || c.Queue.HeadOff > 0 || c.Is(conn.FlagBlocked) {
		return false
	}
	a.Totals.Pings++
	if c.Protocol().Duplex && c.Asked == 0 {
		c.Asked = max(1, a.NowMS)
		a.Due(slot, conn.DueAnswer, lateLeast*time.Millisecond+a.Loop.TickEvery())
	}
	ping := c.Protocol().Ping(a.Scratch[:0])
	if c.Is(conn.FlagTextPing) {
		ping = c.Protocol().Encode(ping, protocol.Ping{})
	}
	a.out.Control(slot, c, ping)
	return true
}

// Ask asks a WebSocket client for an answer now, if it owes none. Call it on
// the loop.
func (a *Answers) Ask(h push.Handle) {
	if c := a.At(h); c != nil && c.State == conn.StateOpen && c.Protocol().Duplex && c.Asked == 0 {
		a.SendPing(h.Slot(), c)
	}
}

// Answered notes how long the client took.
func (a *Answers) Answered(c *conn.Conn) {
	if c.Asked != 0 {
		c.Answer, c.Asked = uint16(min((a.NowMS-c.Asked)/conn.AnswerUnit, 1<<16-1)), 0
	}
}

// readsLate tells that a client is late with messages, though its host is
// there: it has acknowledged something since it was asked.
func (a *Answers) readsLate(c *conn.Conn) bool {
	late := c.LateBy(a.NowMS)
	w := a.Queues.Window(&c.Queue)
	if c.State != conn.StateOpen || late < lateLeast || w == nil || w.Rate(decay.QuantityOut, 1, a.NowMS) < steadyOut {
		return false
	}
	info, ok := a.TCPInfo(int(c.FD))
	return ok && info.Last_ack_recv <= late+1 && // on a fast way in the same millisecond
		late >= lateLeast+3*info.Rtt/1000 // and not just far away
}

// Unanswered begins to follow a client that owes an answer for long.
func (a *Answers) Unanswered(slot uint32, c *conn.Conn) {
	if len(a.late) < lateMax && !slices.Contains(a.late, slot) && a.readsLate(c) {
		a.late = append(a.late, slot)
	}
}

// FollowLate tells others once a second who is late, and asks again who has
// answered.
func (a *Answers) FollowLate() {
	if a.NowMS-a.lateAt < lateLeast {
		return
	}
	a.lateAt = a.NowMS
	if len(a.late) == 0 {
		a.latePage.Store(nil)
		return
	}
	page := make([]stats.Late, 0, len(a.late))
	a.late = slices.DeleteFunc(a.late, func(slot uint32) bool {
		c := &a.Conns[slot]
		if !a.readsLate(c) {
			return true
		}
		page = append(page, stats.Late{Slot: slot, Since: a.NowMS - c.LateBy(a.NowMS)})
		if c.Asked == 0 {
			a.SendPing(slot, c)
		}
		return false
	})
	a.latePage.Store(&page)
}

// Late are the clients that read late, as of the last second. From any
// goroutine.
func (a *Answers) Late() []stats.Late {
	if page := a.latePage.Load(); page != nil {
		return *page
	}
	return nil
}

// AskBusy asks a share of the clients that are sent much. It reads a dense
// column and touches only theirs.
func (a *Answers) AskBusy() {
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
		switch c := &a.Conns[owner-1]; {
		case c.State != conn.StateOpen || !c.Protocol().Duplex:
		case c.Asked != 0:
			a.Unanswered(owner-1, c)
		default:
			a.SendPing(owner-1, c)
		}
	}
}
