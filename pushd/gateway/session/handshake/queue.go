package handshake

import (
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// A request waits in the loop's admission queue while the node has no time for its login. It stays in the input buffer
// meanwhile, and is parsed again when its turn has come.

// call is a request that the admission queue has given back.
type call struct {
	slot    uint32 // 0 for none
	refused bool
}

// isLogin is false for the requests of a client that is connected already, and for those that a full node only refuses.
// They neither wait for the logins nor use their time.
func isLogin(c *conn.Conn, r *wire.Request) bool {
	continues := r.Poll > 0 && r.Last != "" || r.AckOnly || r.History
	return !continues && !findsNodeFull(c, r)
}

// hasTurn reports whether the node may work on a request now. If not, the request waits or has been refused. leaving
// says that the end of the stream may follow the request, which the loop finds out before it serves the queue.
func (h *Handshakes) hasTurn(slot uint32, c *conn.Conn, r *wire.Request, head []byte, leaving bool) bool {
	queue, now := &h.conns.Admission.Requests, h.loop.Now()
	state := h.stateOf(slot, c)
	hasWaited := state > awaitingKeys || h.conns.TLSConns.Has(slot) && !c.Is(conn.FlagKeep)
	switch {
	case h.stopping && !r.AckOnly:
		h.refuseFor(slot, r, head, push.CloseDrain, time.Second, "this node is stopping: connect again after retry_ms")
		return false
	case h.called == call{slot, true}:
		h.refuseBusy(slot, r, head)
		return false
	case h.called.slot == slot || hasWaited || !isLogin(c, r):
		return true
	case queue.Has(slot):
		return false
	case leaving:
		queue.Push(slot, now)
	case h.conns.Admission.Enter(queue, slot, now):
		return true
	}
	if state == awaitingRequest {
		h.conns.Due(slot, conn.DueKeys, queueRetryInterval)
	}
	return false
}

// queueRetryInterval is how often the deadlines of a queued login are looked at. The new process of an upgrade
// continues the login after this time at the latest.
const queueRetryInterval = time.Second

// Admit runs the admission queues. Call it once in each loop iteration, after the deliveries. It reports whether the
// loop must not sleep.
func (h *Handshakes) Admit() (busy bool) {
	now := h.loop.Now()
	again, pause := h.conns.Admission.Run(now)
	return again && (pause == 0 || !h.loop.Alarm(now+int64(pause)))
}

// Stop makes the loop refuse all further logins with a time to return. A proxy would turn a closed connection into an
// error status, which ends an EventSource.
func (h *Handshakes) Stop() { h.stopping = true }

func (h *Handshakes) resume(next call) {
	c := h.conns.Conn(next.slot)
	if c.State() != conn.StateHandshake || c.Is(conn.FlagDead) { // the client has left in this iteration
		return
	}
	h.called = next
	h.reparse(next.slot, c)
	h.called = call{}
}

// pending counts the logins that have had their turn, and wait for other nodes or the store.
func (h *Handshakes) pending() int { return h.out.Paused() + h.awaitingStore }

// refuseBusy tells a client when to return. The clients of a dialect return when they like, so they get no time.
func (h *Handshakes) refuseBusy(slot uint32, r *wire.Request, head []byte) {
	var delay time.Duration
	if r.Claimed == nil {
		delay = h.conns.Admission.Defer(h.loop.Now())
	} else {
		h.conns.Admission.Dismiss(h.loop.Now())
	}
	h.refuseFor(slot, r, head, push.CloseBusy, delay, "too many clients are logging in: connect again after retry_ms")
}

func (h *Handshakes) refuseFor(slot uint32, r *wire.Request, head []byte, why push.CloseReason, delay time.Duration, message string) {
	h.forwarded(slot, head)
	delete(h.waiting, slot)
	h.reject(slot, why, &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: push.CloseBusy.String(), Message: message,
		RetryAfter: int((delay + time.Second - 1) / time.Second), RetryMS: delay.Milliseconds()}, r)
}
