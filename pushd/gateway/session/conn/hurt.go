package conn

import "github.com/pushfleet/pushfleet/internal/pushdapi"

// Hurt is a way in which an open connection is not served.
type Hurt uint8

// The kinds of Hurt.
const (
	HurtDrop  Hurt = iota // its queue has dropped a message
	HurtDelay             // it was written a late message
	HurtLate              // it does not read or answer in time
	hurtKinds
)

// hurtEveryMS is how often a connection counts for one kind. It is shorter than a step of the node's history.
const hurtEveryMS = 4000

// hurtSlots has a bit for each slot that has counted since a time. It takes no memory while all clients are served.
type hurtSlots struct {
	since uint32 // ms clock
	bits  []uint64
}

// CountHurt counts the user of a connection as affected. It is cheap to call for each message.
func (r *Records) CountHurt(slot uint32, kind Hurt, reason string) {
	h := &r.hurt[kind]
	if r.NowMS-h.since >= hurtEveryMS {
		h.since = r.NowMS
		clear(h.bits)
	}
	word, bit := int(slot/64), uint64(1)<<(slot%64)
	if word >= len(h.bits) {
		h.bits = append(h.bits, make([]uint64, word+1-len(h.bits))...)
	}
	c := r.Conn(slot)
	if h.bits[word]&bit != 0 || c.State() != StateOpen || c.Is(FlagCheckUser) {
		return
	}
	h.bits[word] |= bit
	request := [hurtKinds]string{pushdapi.RequestDeliver, pushdapi.RequestDelay, pushdapi.RequestLate}[kind]
	r.outcomes.Failed(request, r.AppName(c), reason, r.sessionClient(slot, c))
}
