package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// host implements routing.Host. Its methods run under the fleet's lock, so they leave all work on
// connections to the gateway's queue.
type host struct{ *Fleet }

// now starts well above 0, so that times before the start of the process are positive too.
func (f *Fleet) now() time.Duration { return time.Since(f.began) + 365*24*time.Hour }

func (h host) Now() time.Duration { return h.now() }
func (h host) Stamp() uint64      { return h.transit.Now() }
func (h host) Wall() time.Time    { return time.Now() }
func (h host) Wake()              { h.wake() }

// resendMax is the size of the resend buffer in bytes.
func (f *Fleet) resendMax() int { return int(4 * f.Knobs.Bytes.Get()) }

func (h host) Limits() routing.Limits {
	k := &h.Knobs
	return routing.Limits{Silence: k.Silence.Get(), Window: int(k.Bytes.Get() / 4), Buffer: h.resendMax(), DedupWindow: k.DedupWindow.Get(),
		DedupIDs: int(k.DedupIDs.Get()), RoomUsers: int(k.RoomUsers.Get())}
}

func (h host) Deliver(t routing.Ticket, messages []routing.Message) {
	h.gateway.AddToLane(t.Lane, func() {
		bodies := make([][]byte, len(messages))
		for i := range messages {
			bodies[i] = messages[i].Body
		}
		h.gateway.Deliver(bodies, t.Source, func(results []message.Outcome, counts *routing.Counts, each []routing.Counts) {
			h.doSoon(func() { h.core.Delivered(t, results, counts, each) })
		})
	})
}

func (h host) Finished(receipt uint32, messages []routing.Message, results []message.Outcome, counts *routing.Counts) {
	if h.apart.Load() && !h.linked.Load() {
		for i := range results {
			results[i] |= message.Unreachable
		}
	}
	h.gateway.Finished(receipt, messages, results, counts)
}

func (h host) Missed(missed func(partition.Name) bool) {
	h.gateway.Add(func() { h.gateway.Gap(missed) })
}

func (h host) Presence(u *message.RosterUpdate) {
	h.gateway.Add(func() { h.gateway.Presence(u) })
}

// Attend is described at publish.Fleet.
func (f *Fleet) Attend(news []router.Arrival) bool {
	if !f.active.Load() {
		return false
	}
	f.do(func() {
		for _, a := range news {
			f.core.Attend(a.Group, a.User, a.Info, !a.Left)
		}
	})
	return true
}
