package heartbeat

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// How late a client reads does not show here before the buffers of two kernels
// are full, which may take a minute. The answer to a ping comes from behind
// them: WebSocket clients that are sent much are asked for one every few
// seconds, the others once in a heartbeat interval.
const (
	lateLeast = 1000 // ms that an answer is due from which on a client is late
	lateMax   = 1000 // clients of a loop that are tracked
	busyRound = 4000 // ms in which each busy client is asked once
	busyLeast = 5.0  // messages per second of a busy client
	steadyOut = 0.5  // messages per second from which on there is something to be late with
)

// lateReaders tracks the clients that answer pings late.
type lateReaders struct {
	late       []lateReader
	lateAt     uint32 // ms clock of the last check
	busyCursor uint32 // of the search for clients to ping
	latePage   atomic.Pointer[[]stats.Late]
}

// lateReader remembers how long the messages before a client's pings had waited when they were written.
type lateReader struct {
	slot           uint32
	pingedAt       uint32 // of the open ping at the last update, or 0
	openWaitedMS   uint32 // for that ping
	answerWaitedMS uint32 // for the last ping that was answered
}

// update returns the age of the messages that the client is reading. waitedMS is the age at which its latest message
// was written, which may have been after the ping.
func (r *lateReader) update(s *state, waitedMS, now uint32) (ageMS uint32) {
	if s.pingedAt != r.pingedAt {
		if r.pingedAt != 0 {
			r.answerWaitedMS = r.openWaitedMS
		}
		r.pingedAt = s.pingedAt
		r.openWaitedMS = waitedMS - min(waitedMS, now-s.pingedAt)
	}
	ageMS = r.answerWaitedMS + uint32(s.pongDelay)*pongDelayUnit
	if s.pingedAt != 0 {
		ageMS = max(ageMS, r.openWaitedMS+now-s.pingedAt)
	}
	return ageMS
}

// sendPing sends a ping, unless something is in its way; then what waits tells more.
func (h *Heartbeat) sendPing(slot uint32, c *conn.Conn) bool {
	if h.out.HasControl(slot) || c.Queue.HeadOff > 0 || c.Is(conn.FlagBlocked) {
		return false
	}
	h.conns.Totals.Pings++
	if c.Protocol().Duplex && h.states[slot].pingedAt == 0 {
		h.states[slot].pingedAt = max(1, h.conns.NowMS)
		h.conns.Due(slot, conn.DueAnswer, lateLeast*time.Millisecond+h.loop.TickEvery())
	}
	ping := c.Protocol().Ping(h.conns.Scratch())
	if c.Is(conn.FlagTextPing) {
		ping = c.Protocol().Encode(ping, protocol.Ping{})
	}
	h.out.Control(slot, c, ping)
	return true
}

// Ask samples a socket now, and pings a WebSocket client that owes no answer. Call it on the loop.
func (h *Heartbeat) Ask(to push.Handle) {
	c := h.conns.At(to)
	if c == nil || c.State() != conn.StateOpen {
		return
	}
	h.sampleSocket(to.Slot(), c)
	if c.Protocol().Duplex && h.states[to.Slot()].pingedAt == 0 {
		h.sendPing(to.Slot(), c)
	}
}

// Answered records a pong. A client that answers late while it gets messages is pinged again at once, which shows
// whether it is slow or was only away.
func (h *Heartbeat) Answered(slot uint32) {
	s := &h.states[slot]
	if s.pingedAt == 0 {
		return
	}
	h.conns.CountPong(slot)
	delay := h.conns.NowMS - s.pingedAt
	s.pongDelay, s.pingedAt = uint16(min(delay/pongDelayUnit, math.MaxUint16)), 0
	switch c := h.conns.Conn(slot); {
	case c.State() != conn.StateOpen:
	case delay < lateLeast && c.Is(conn.FlagResume) && c.Queue.Count == 0 && !h.hadMessage(c, 2*lateLeast): // the ping came last
		if log, sole := h.node.Router.UserLog(h.conns.Handle(slot), c.Users); sole && log.Exists() {
			log.Received()
		}
	case delay >= lateLeast && h.hadMessage(c, activeMS):
		h.conns.Overdue(slot, c, "ping", delay)
		h.conns.Alive(slot, c)
		h.sendPing(slot, c)
	}
}

// measureDelay ends each heartbeat interval of a connection with a ping, if it got messages and had none. A client that
// keeps sending, as with acknowledgements or new tokens, needs no heartbeat, but only a ping shows its delay.
func (h *Heartbeat) measureDelay(slot uint32, c *conn.Conn) {
	interval, age := uint32(h.node.Knobs.Interval[c.Proto()].Get().Milliseconds()), h.conns.NowMS-c.Opened()
	if age < interval || age%interval >= uint32(h.sweepTime.Milliseconds()) {
		return
	}
	if c.Protocol().Duplex && !c.Is(conn.FlagPinged) && h.states[slot].pingedAt == 0 && h.hadMessage(c, interval) {
		h.sendPing(slot, c)
	}
	c.Clear(conn.FlagPinged)
}

// hadMessage reports whether a connection has been sent a message in the last milliseconds.
func (h *Heartbeat) hadMessage(c *conn.Conn, withinMS uint32) bool {
	return h.queues.Window(&c.Queue) != nil && !h.queues.Idle(&c.Queue, h.conns.NowMS, withinMS)
}

// readsLate tells that a client is late with messages, though its host is
// there: it has acknowledged something since it was asked.
func (h *Heartbeat) readsLate(slot uint32, c *conn.Conn) bool {
	late := h.LateBy(slot)
	w := h.queues.Window(&c.Queue)
	if c.State() != conn.StateOpen || late < lateLeast || w == nil || w.Rate(decay.QuantityOut, 1, h.conns.NowMS) < steadyOut {
		return false
	}
	info, ok := h.conns.TCPInfo(c.FD())
	return ok && info.Last_ack_recv <= late+1 && // on a fast way in the same millisecond
		late >= lateLeast+3*info.Rtt/1000 // and not just far away
}

// Unanswered begins to track a client that owes an answer for long.
func (h *Heartbeat) Unanswered(slot uint32, c *conn.Conn) {
	h.countUnanswered(slot)
	limit := lateMax
	if c.Silent() { // absent clients must leave room for the slow ones
		limit /= 2
	}
	if len(h.late) < limit && !slices.ContainsFunc(h.late, func(r lateReader) bool { return r.slot == slot }) && h.readsLate(slot, c) {
		h.late = append(h.late, lateReader{slot: slot})
	}
}

// countUnanswered counts a client that has owed an answer for over a second, however few messages it gets.
func (h *Heartbeat) countUnanswered(slot uint32) {
	if since := h.states[slot].pingedAt; since != 0 && h.conns.NowMS-since >= lateLeast {
		h.conns.Overdue(slot, h.conns.Conn(slot), "ping", min(h.conns.NowMS-since, h.IdleMS(slot)))
	}
}

// Behind returns the age of the messages that a client is reading, judging by its socket and its answers to pings. It
// is 0 for a client that is less than a second late.
func (h *Heartbeat) Behind(slot uint32) time.Duration {
	src := stats.Source{Cols: h.conns.Cols, Late: h.Late()}
	late := src.UnreadAgeMS(slot, h.conns.NowMS)
	if h.states[slot].pingedAt != 0 {
		late = max(late, h.LateBy(slot))
	}
	if late < lateLeast {
		return 0
	}
	return time.Duration(late) * time.Millisecond
}

// publishLate updates the result of Late once a second, and pings the late clients that have answered.
func (h *Heartbeat) publishLate() {
	if h.conns.NowMS-h.lateAt < lateLeast {
		return
	}
	h.lateAt = h.conns.NowMS
	if len(h.late) == 0 {
		h.latePage.Store(nil)
		return
	}
	slices.SortFunc(h.late, func(a, b lateReader) int { return cmp.Compare(a.slot, b.slot) })
	h.late = slices.DeleteFunc(h.late, func(r lateReader) bool { return !h.readsLate(r.slot, h.conns.Conn(r.slot)) })
	page := make([]stats.Late, len(h.late))
	for i := range h.late {
		slot, now := h.late[i].slot, h.conns.NowMS
		h.countUnanswered(slot)
		age := h.late[i].update(&h.states[slot], h.conns.WaitedMS(slot), now)
		page[i] = stats.Late{Slot: slot, Since: now - h.LateBy(slot), Published: now - age}
		if h.states[slot].pingedAt == 0 {
			h.sendPing(slot, h.conns.Conn(slot))
		}
	}
	h.latePage.Store(&page)
}

// Late are the clients that read late, as of the last second. From any
// goroutine.
func (h *Heartbeat) Late() []stats.Late {
	if page := h.latePage.Load(); page != nil {
		return *page
	}
	return nil
}

// pingBusy asks a share of the clients that are sent much. It reads a dense
// column and touches only theirs.
func (h *Heartbeat) pingBusy() {
	used := h.conns.Cols.WinUsed.Load()
	floor := decay.Floor10(busyLeast, uint64(h.loop.Now())/1e6)
	for n := used*uint32(h.loop.TickEvery().Milliseconds())/busyRound + 1; n > 0 && used > 0; n-- {
		h.busyCursor++
		if h.busyCursor >= used {
			h.busyCursor = 0
		}
		key, owner := h.conns.Cols.Keys[h.busyCursor].Out10, atomic.LoadUint32(&h.conns.Cols.Owner[h.busyCursor])
		if key == 0 || owner == 0 || !decay.AtLeast(key, floor) {
			continue
		}
		switch c := h.conns.Conn(owner - 1); {
		case c.State() != conn.StateOpen || !c.Protocol().Duplex:
		case h.states[owner-1].pingedAt != 0:
			h.Unanswered(owner-1, c)
		default:
			h.sendPing(owner-1, c)
		}
	}
}
