package tlsconn

import (
	"sync/atomic"
	"time"
)

// A handshake waits in the loop's admission queue from its ClientHello until the node has time to compute it.

const (
	// unbegunMax limits the handshakes that a loop has admitted, but that still wait for a processor. So the clients
	// wait in the admission queue, where their wait is measured and limited.
	unbegunMax = 8
	// handshakeCost is charged to the loop's share for logins, although other goroutines compute the handshake.
	handshakeCost = 250 * time.Microsecond
)

// admitted counts the handshakes of a loop that have left the queue.
type admitted struct {
	running int
	unbegun atomic.Int32 // of these, the handshakes that have not computed anything yet
	tickets float64      // of tls.handshake_rate_max
	refill  int64        // ns clock
}

func (t *Conns) joinAdmission() {
	queue := &t.Admission.Handshakes
	queue.Cost = handshakeCost
	queue.Blocked = t.blocked
	queue.Serve = func(slot uint32) {
		t.shaking[slot].dequeued = t.Loop.Now()
		t.begin(t.shaking[slot])
	}
	queue.Refuse = func(slot uint32) { t.refuse(slot, "the handshake has waited for handshake.queue_wait_max") }
}

// enqueue lets an idle node begin before it reads on, because only the handshake can tell why a client has left.
func (t *Conns) enqueue(h *handshake) {
	queue := &t.Admission.Handshakes
	h.asked = t.Loop.Now()
	switch {
	case queue.Len() >= t.share(t.Server.Knobs.Queue.Get()):
		t.refuse(h.slot, "the handshake queue is full (tls.handshakes_waiting_max)")
	case t.Admission.Enter(queue, h.slot, h.asked):
		t.begin(h)
	}
}

// refuse closes a connection. Telling the client when to return would cost the handshake.
func (t *Conns) refuse(slot uint32, detail string) {
	t.Admission.Dismiss(t.Loop.Now())
	t.fail(slot, failedBusy, detail)
}

// blocked reports whether a limit holds the next handshake back. The end or the first flight of a handshake wakes the
// loop, and so does a tick.
func (t *Conns) blocked() bool {
	return t.running >= t.share(t.Server.Knobs.Most.Get()) || t.unbegun.Load() >= unbegunMax || !t.hasTicket()
}

// Delayed reports whether a handshake waits in the queue, or has waited there within the given time.
func (t *Conns) Delayed(slot uint32, within time.Duration) bool {
	if t == nil || t.shaking[slot] == nil {
		return false
	}
	dequeued := t.shaking[slot].dequeued
	return t.Admission.Handshakes.Has(slot) || dequeued != 0 && t.Loop.Now()-dequeued < int64(within)
}

// share is this loop's part of a limit of the node.
func (t *Conns) share(n int64) int { return int(max(1, n/int64(max(1, t.Loop.Loops)))) }

// hasTicket refills the bucket, which holds what one tick brings.
func (t *Conns) hasTicket() bool {
	rate := float64(t.Server.Knobs.Rate.Get()) / float64(max(1, t.Loop.Loops))
	if rate == 0 {
		return true
	}
	now := t.Loop.Now()
	t.tickets = min(1+rate*t.Loop.TickEvery().Seconds(), t.tickets+rate*float64(now-t.refill)/1e9)
	t.refill = now
	return t.tickets >= 1
}

func (t *Conns) begin(h *handshake) {
	h.running = true
	t.tickets = max(0, t.tickets-1)
	t.running++
	t.unbegun.Add(1)
	t.Server.enter(h)
}

// forget ends the handshake of a slot, and reports whether there was one.
func (t *Conns) forget(slot uint32) bool {
	h := t.shaking[slot]
	if h == nil {
		return false
	}
	h.leave()
	delete(t.shaking, slot)
	t.Admission.Leave(&t.Admission.Handshakes, slot, t.Loop.Now())
	return true
}
