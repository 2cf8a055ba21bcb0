package conn

import (
	"math"
	"time"
)

// Never is the expiry of a token that does not expire.
const Never = math.MaxUint32

// SetExpiry ends the connection at a deadline.
func (c *Conn) SetExpiry(deadline uint32) {
	c.Set(flagExpires)
	c.expires = deadline
}

// ClearExpiry undoes SetExpiry.
func (c *Conn) ClearExpiry() { c.Clear(flagExpires) }

// Expiry returns the deadline of the earliest token, or Never.
func (c *Conn) Expiry() uint32 {
	if !c.Is(flagExpires) {
		return Never
	}
	return c.expires
}

// Deadline converts the end of a token to seconds of the clock; the zero time is never.
func (r *Records) Deadline(at time.Time) uint32 {
	if at.IsZero() {
		return Never
	}
	// Rounded up; beyond 136 years a token lasts for ever.
	end := r.Loop.Now() + min(int64(max(0, time.Until(at))), 1<<62)
	return uint32(min((end+1e9-1)/1e9, Never))
}

// TTLMS is the time until the token ends, in ms; 0: it does not.
func (r *Records) TTLMS(c *Conn) int64 {
	if c.Expiry() == Never {
		return 0
	}
	return max(1, int64(c.expires)*1000-r.Loop.Now()/1e6)
}
