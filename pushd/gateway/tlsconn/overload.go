package tlsconn

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

var errOverloaded = errors.New("the node has no CPU time for more handshakes")

func newBacklog() *overload.Queue { return &overload.Queue{Patience: 2 * time.Second, Crowd: 64} }

// Refuses reports whether the node is too busy for the handshake of a new socket, and then counts a failure. The
// caller closes the socket unread, which is the cheapest refusal.
func (t *Conns) Refuses(fd int, now int64) bool {
	backlog := t.Server.backlog
	if !backlog.Refuses(now) && !backlog.RefusesStale(now, func() time.Duration { return t.acceptWait(fd) }) {
		return false
	}
	t.totals.Failed[failedBusy]++
	return true
}

// acceptWait returns how long a new socket has waited in the kernel for lack of CPU time, or 0 if that is unknown.
func (t *Conns) acceptWait(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || t.Loop.Knobs.AcceptRate.Get() != 0 {
		return 0
	}
	return time.Duration(info.Last_data_recv) * time.Millisecond
}

// reasonToSkip takes a handshake out of the backlog, and returns why it is not worth its CPU time, or nil. An idle
// node skips nothing, because only the handshake can tell why a client has left.
func (h *handshake) reasonToSkip() error {
	s := h.conns.Server
	if s.Knobs.Rate.Get() != 0 { // a rate limit makes clients wait on purpose
		h.entry.Cancel()
	} else if !h.entry.Begin(func() int64 { return h.began }) {
		return errOverloaded
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone && s.backlog.Crowded() {
		return errOverloaded
	}
	return nil
}
