package service

import "math"

const (
	// ackMS is the time that a client has to acknowledge a stored message.
	ackMS = 10_000
	// unackedMax limits the connections of a loop that are watched at once.
	unackedMax = 1 << 14
)

// Unacked finds the connections that leave stored messages unacknowledged. Acknowledgements are optional, so it watches
// an application only after one of its clients has sent one. Times are ms of the node's clock. The zero value is ready.
// It is not safe for concurrent use.
type Unacked struct {
	acking  [math.MaxUint8 + 1]bool // by application ID
	since   map[uint32]uint32       // by slot: the write of its oldest unacknowledged message, or its last report
	sweptAt uint32
}

// Written records that a stored message was written to a connection.
func (u *Unacked) Written(slot uint32, app uint8, now uint32) {
	if _, waits := u.since[slot]; u.acking[app] && !waits && len(u.since) < unackedMax {
		u.since[slot] = now
	}
}

// Acked records an acknowledgement.
func (u *Unacked) Acked(slot uint32, app uint8) {
	if u.since == nil {
		u.since = map[uint32]uint32{}
	}
	u.acking[app] = true
	u.Remove(slot)
}

// Remove forgets a connection.
func (u *Unacked) Remove(slot uint32) { delete(u.since, slot) }

// Sweep reports each overdue connection, and again every ackMS. Call it at each tick.
func (u *Unacked) Sweep(now uint32, report func(slot uint32)) {
	if now-u.sweptAt < 1000 {
		return
	}
	u.sweptAt = now
	for slot, since := range u.since {
		if now-since >= ackMS {
			u.since[slot] = now
			report(slot)
		}
	}
}
