package service

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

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
	waits   map[uint32]wait         // by slot
	sweptAt uint32
}

type wait struct {
	since  uint32 // the write of the oldest unacknowledged message
	due    uint32 // of the next report
	pinged bool
}

// Written records that a stored message was written to a connection.
func (u *Unacked) Written(slot uint32, app uint8, now uint32) {
	if _, waits := u.waits[slot]; u.acking[app] && !waits && len(u.waits) < unackedMax {
		u.waits[slot] = wait{since: now, due: now + ackMS}
	}
}

// Acked records an acknowledgement.
func (u *Unacked) Acked(slot uint32, app uint8) {
	if u.waits == nil {
		u.waits = map[uint32]wait{}
	}
	u.acking[app] = true
	u.Remove(slot)
}

// Remove forgets a connection.
func (u *Unacked) Remove(slot uint32) { delete(u.waits, slot) }

// Harms describes a connection whose acknowledgement is overdue, or returns nil.
func (u *Unacked) Harms(slot, now uint32) []pushdapi.Harm {
	if w, waits := u.waits[slot]; waits && now-w.since >= ackMS {
		return []pushdapi.Harm{{Kind: pushdapi.RequestUnacked, Reason: "timeout", Seconds: float64(now-w.since) / 1000}}
	}
	return nil
}

// Sweep reports each overdue connection, and again every ackMS. Before the first report, it has the client pinged,
// which shows whether the client is there at all. Call it at each tick.
func (u *Unacked) Sweep(now uint32, ping, report func(slot uint32)) {
	if now-u.sweptAt < 1000 {
		return
	}
	u.sweptAt = now
	for slot, w := range u.waits {
		if int32(now-w.due) >= 0 {
			u.waits[slot] = wait{since: w.since, due: now + ackMS, pinged: w.pinged}
			report(slot)
		} else if !w.pinged && now-w.since >= ackMS/2 {
			w.pinged = true
			u.waits[slot] = w
			ping(slot)
		}
	}
}
