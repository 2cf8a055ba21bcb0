package conn

import (
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

const (
	expectedFor = 30 * time.Second // a stalled node may accept a connection long after the check gave up
	expectedMax = 1024
)

// ExpectedChecks holds the source addresses that nodes have announced for their checks of this node's listeners. A check
// is thus known before it is counted anywhere. The zero value is ready, and it is safe for concurrent use.
type ExpectedChecks struct {
	some atomic.Bool // spares other connections the lock
	mu   sync.Mutex
	from map[netip.AddrPort]expectedCheck
}

type expectedCheck struct {
	message string
	until   time.Time
}

// Expect makes the next connection from an address a check, which is sent the message.
func (e *ExpectedChecks) Expect(from netip.AddrPort, message string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(e.from, func(_ netip.AddrPort, c expectedCheck) bool { return now.After(c.until) })
	if e.from == nil || len(e.from) >= expectedMax {
		e.from = map[netip.AddrPort]expectedCheck{}
	}
	e.from[from] = expectedCheck{message, now.Add(expectedFor)}
	e.some.Store(true)
}

// Take returns and forgets the message for an address.
func (e *ExpectedChecks) Take(from netip.AddrPort) (message string, ok bool) {
	if !e.some.Load() {
		return "", false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c, ok := e.from[from]
	delete(e.from, from)
	e.some.Store(len(e.from) > 0)
	return c.message, ok && time.Now().Before(c.until)
}

// OpenCheck is Open for a listener check. The connection never becomes a session, and statistics see a free slot.
func (r *Records) OpenCheck(fd int, peer netip.AddrPort, state State, message string) (slot uint32, ok bool) {
	slot, ok = r.slots.Take()
	if !ok {
		return 0, false
	}
	r.Cols.Used.Store(r.slots.High())
	c := &r.conns[slot]
	*c = Conn{fd: int32(fd), gen: c.nextGen(), opened: r.NowMS, flags: FlagListenerCheck, state: state}
	r.writePeer(c, peer)
	if r.checks == nil {
		r.checks = map[uint32]string{}
	}
	r.checks[slot] = message
	return slot, true
}

// CheckMessage returns the message of OpenCheck.
func (r *Records) CheckMessage(slot uint32) string { return r.checks[slot] }
