package link

import (
	"slices"
	"time"
)

// clock gives the stamps of a link, in milliseconds from a random start. Stamps wrap around.
type clock struct {
	began time.Time
	start uint32
}

func (c clock) at(now time.Time) uint32 { return c.start + uint32(now.Sub(c.began)/time.Millisecond) }

// remote is the identity and the clock of the process at the other end.
type remote struct {
	incarnation uint64    // 0 if unknown
	replaced    [4]uint64 // earlier incarnations
	changedAt   time.Time
	stamp       uint32 // the newest
	stampAt     time.Time
}

// outdated reports whether a frame is from a replaced process. Such a process may return if nothing has
// changed since quietSince, because a second process may have used the node's name for a while.
func (r *remote) outdated(h *head, quietSince time.Time) bool {
	return h.from != r.incarnation && slices.Contains(r.replaced[:], h.from) && !r.changedAt.Before(quietSince)
}

// observe notes the sender of a frame, and reports whether it is another process than before.
func (r *remote) observe(h *head, now time.Time) (changed bool) {
	changed = h.from != r.incarnation
	if changed {
		copy(r.replaced[1:], r.replaced[:])
		r.replaced[0], r.incarnation, r.changedAt = r.incarnation, h.from, now
	}
	if changed || int32(h.stamp-r.stamp) > 0 {
		r.stamp, r.stampAt = h.stamp, now
	}
	return changed
}

// describe sets the echo to a time on the peer's clock that is no later than waitBegan. After an idle
// time the echo is an estimate, with a margin for clocks that run at different rates. A wrong estimate
// only costs a round trip: the peer rejects the frame and sends its time.
func (r *remote) describe(h *head, waitBegan time.Time) {
	h.to, h.echo = r.incarnation, r.stamp
	if idle := waitBegan.Sub(r.stampAt); idle > 0 && r.incarnation != 0 {
		h.echo += uint32((idle - idle/2000) / time.Millisecond)
	}
}
