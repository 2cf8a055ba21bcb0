package conn

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
)

// Routers on the way forget a connection that is quiet for too long, and say nothing; how
// long that is differs by network. So the heartbeat of a client that names its network grows
// step by step while it survives, and each loop learns from which step on clients die.

// Pace is the heartbeat of one connection: its network (2 bits), whether it was asked after
// a silence of its present length (1), and its step (5). Zero is one that does not change.
// Upgrades carry it as it is.
type Pace uint8

const (
	PaceSteps      = 32
	PaceTried Pace = PaceSteps
)

// PaceOf returns the Pace of a step in a network.
func PaceOf(n push.Network, step int) Pace { return Pace(n)<<6 | Pace(step) }

// Network returns the network that the client has named.
func (p Pace) Network() push.Network { return push.Network(p >> 6) }

// Step returns how far the interval has grown.
func (p Pace) Step() int { return int(p % PaceSteps) }

// Longer is what a step adds to interval and timeout of a transport: half an interval each.
func (r *Records) Longer(p push.Proto, step int) time.Duration {
	least := r.Knobs.Interval[p].Get()
	return max(0, min(least*time.Duration(step)/2, r.Knobs.IntervalMax.Get()-least))
}

// Interval is the longest silence that a client was promised.
func (r *Records) Interval(slot uint32, c *Conn) time.Duration {
	return r.Knobs.Interval[c.Proto].Get() + r.Longer(c.Proto, r.Paces[slot].Step())
}

// SetPace leaves the column's memory untouched while nobody has one.
func (r *Records) SetPace(slot uint32, p Pace) {
	if r.Paces[slot] != p {
		r.Paces[slot] = p
	}
}

// Unacknowledged tells that something is under way to a host that was not heard for so long.
func (r *Records) Unacknowledged(c *Conn, since time.Duration) bool {
	info, ok := r.TCPInfo(int(c.FD))
	return ok && info.Unacked > 0 && int64(info.Last_ack_recv) >= since.Milliseconds()
}
