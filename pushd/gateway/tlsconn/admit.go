package tlsconn

import (
	"errors"
	"sync/atomic"
	"time"
)

// A handshake waits in the loop's admission queue from its ClientHello until the node has time to compute it.

var errOverloaded = errors.New("the node has no CPU time for more handshakes")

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

// Refuses reports whether the node is too busy for the handshake of a new socket, and then counts a failure. The
// caller closes the socket unread, which is the cheapest refusal.
func (t *Conns) Refuses(now int64) bool {
	if t.waitsOnPurpose() || !t.Admission.Handshakes.Refuses(now) {
		return false
	}
	t.totals.Failed[failedBusy]++
	return true
}

// waitsOnPurpose reports whether the operator limits the rate, so that clients may wait for handshake.timeout.
func (t *Conns) waitsOnPurpose() bool { return t.Server.Knobs.Rate.Get() != 0 }

func (t *Conns) enqueue(h *handshake) {
	queue := &t.Admission.Handshakes
	h.asked = t.Loop.Now()
	if queue.Len() >= t.share(t.Server.Knobs.Queue.Get()) {
		t.fail(h.slot, failedBusy, "the handshake queue is full (tls.handshakes_waiting_max)")
		return
	}
	queue.Push(h.slot, h.asked)
	if queue.Len() == 1 { // an idle node begins before it reads on, because only the handshake can tell why a client has left
		t.Admit()
	}
}

// Admit refuses the handshakes that cannot begin in time, and begins as many others as the node has time for. Call it
// in each loop iteration. It reports whether the loop must not sleep.
func (t *Conns) Admit() (busy bool) {
	if t == nil || t.Admission.Handshakes.Len() == 0 {
		return false
	}
	queue, now := &t.Admission.Handshakes, t.Loop.Now()
	for !t.waitsOnPurpose() {
		slot, ok := queue.PopExcess(now)
		if !ok {
			break
		}
		t.fail(slot, failedBusy, errOverloaded.Error())
	}
	// The end or the first flight of a handshake causes the next iteration, and so does a tick.
	for queue.Len() > 0 && t.running < t.share(t.Server.Knobs.Most.Get()) && t.unbegun.Load() < unbegunMax {
		if ready, pause := t.Admission.Ready(now); !ready {
			return pause == 0 || !t.Loop.Alarm(now+int64(pause))
		}
		if !t.ticket() {
			break
		}
		t.Admission.Spend(handshakeCost)
		t.begin(t.shaking[queue.Pop(now)])
	}
	return false
}

// share is this loop's part of a limit of the node.
func (t *Conns) share(n int64) int { return int(max(1, n/int64(max(1, t.Loop.Loops)))) }

// ticket takes one from the bucket, which holds what one tick brings.
func (t *Conns) ticket() bool {
	rate := float64(t.Server.Knobs.Rate.Get()) / float64(max(1, t.Loop.Loops))
	if rate == 0 {
		return true
	}
	now := t.Loop.Now()
	t.tickets = min(1+rate*t.Loop.TickEvery().Seconds(), t.tickets+rate*float64(now-t.refill)/1e9)
	t.refill = now
	if t.tickets < 1 {
		return false
	}
	t.tickets--
	return true
}

func (t *Conns) begin(h *handshake) {
	h.running = true
	h.overloaded = t.Admission.Handshakes.Overloaded(t.Loop.Now())
	t.running++
	t.unbegun.Add(1)
	t.Server.enter(h)
}

// worthless reports whether an overloaded node would compute a handshake for a client that has left.
func (h *handshake) worthless() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.gone && h.overloaded
}

// forget ends the handshake of a slot, and reports whether there was one.
func (t *Conns) forget(slot uint32) bool {
	h := t.shaking[slot]
	if h == nil {
		return false
	}
	h.leave()
	delete(t.shaking, slot)
	t.Admission.Handshakes.Leave(slot, t.Loop.Now())
	return true
}
