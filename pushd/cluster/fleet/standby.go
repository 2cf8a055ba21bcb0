package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

// standby passes the offers of other nodes on to this node's logs. It implements routing.HoldingHost.
type standby struct{ *Fleet }

// Offer is described at recent.Peers.
func (f *Fleet) Offer(name recent.Name, at recent.Position) {
	if f.Knobs.ReplayTTL.Get() > 0 {
		f.noteOffer(f.offerOf(routing.OfferHold, name, at))
		f.sendOffersSoon()
	}
}

// sendOffersSoon does not wait for the next tick, because a crash costs a client a gap until the standby has its log.
// The offers of a storm still share their frames.
func (f *Fleet) sendOffersSoon() {
	if !f.offersSoon.Swap(true) {
		f.after(wakeDelay, func() {
			f.offersSoon.Store(false)
			f.do(f.core.SendOffers)
		})
	}
}

// Withdraw is described at recent.Peers.
func (f *Fleet) Withdraw(name recent.Name) { f.noteOffer(f.offerOf(routing.OfferRelease, name, 0)) }

func (f *Fleet) offerOf(kind routing.OfferKind, name recent.Name, at recent.Position) routing.Offer {
	return routing.Offer{Kind: kind, Name: f.hashOf(name), Text: name.Text, Position: uint64(at)}
}

func (f *Fleet) noteOffer(o routing.Offer) {
	f.changes.mu.Lock()
	defer f.changes.mu.Unlock()
	f.changes.offers = append(f.changes.offers, o)
}

func (s standby) Offered(gateway int, offers []routing.Offer) {
	s.accepting.Add(1)
	s.gateway.Add(func() {
		defer s.accepting.Add(-1)
		for _, o := range offers {
			name, at := recent.Name{IsUser: o.Name.IsUser(), Text: o.Text}, recent.Position(o.Position)
			switch o.Kind {
			case routing.OfferHold:
				s.router.Logs.Hold(name, at, recent.Holder(gateway))
			case routing.OfferRelease:
				s.router.Logs.Of(name).Release(recent.Holder(gateway))
			case routing.OfferPass:
				s.router.Logs.Inherit(name, at)
			}
		}
	})
}

func (s standby) Abandon(gateway int, names func(partition.Name) bool) {
	s.gateway.Add(func() {
		s.router.Logs.Abandon(recent.Holder(gateway), func(name recent.Name) bool { return names(s.hashOf(name)) })
	})
}

// LoseHeld gives a gap only to the receivers that have meanwhile come to rely on a log.
func (s standby) LoseHeld(names func(partition.Name) bool) {
	s.gateway.Add(func() {
		inUse := map[partition.Name]bool{}
		s.router.Logs.Each(func(log recent.Log) {
			if status := log.Status(); status.Exists && names(s.hashOf(status.Name)) {
				if log.Interrupt(); log.Status().Used {
					inUse[s.hashOf(status.Name)] = true
				}
			}
		})
		if len(inUse) > 0 {
			s.gateway.Gap(func(name partition.Name) bool { return inUse[name] })
		}
	})
}

func (s standby) Repeated(bodies [][]byte) { s.gateway.Add(func() { s.gateway.CheckRepeats(bodies) }) }

func (s standby) Copying() bool { return s.accepting.Load() > 0 || s.router.Logs.Copying() }

// TrustsHeld is described at recent.Peers. It turns false by itself if the process stalls.
func (f *Fleet) TrustsHeld() bool { return int64(f.now()) < f.trustsUntil.Load() }

func (f *Fleet) noteTrust() {
	until := time.Duration(0)
	if f.core.TrustsHeld() {
		until = f.now() + f.Knobs.Silence.Get()
	}
	f.trustsUntil.Store(int64(until))
}

// offerIfDue offers the logs that have a new standby, or that their standby has lost. The fleet's lock is held.
func (f *Fleet) offerIfDue() {
	due := f.core.OffersDue()
	if due == nil {
		return
	}
	f.offering.Add(1)
	f.after(0, func() {
		defer f.offering.Add(-1)
		f.eachLog(func(s recent.Status) {
			if s.Active && due(f.hashOf(s.Name)) {
				f.Offer(s.Name, s.Position)
			}
		})
	})
}

// eachLog calls do with the logs that have positions.
func (f *Fleet) eachLog(do func(recent.Status)) {
	if !f.gateway.Begin() {
		return
	}
	defer f.gateway.End()
	f.router.Logs.Each(func(log recent.Log) {
		if s := log.Status(); s.Agreed {
			do(s)
		}
	})
}

// HasStandbys reports whether another node can hold this node's logs.
func (f *Fleet) HasStandbys() bool { return len(f.successors()) > 0 }

// PassOn waits until other nodes hold this node's logs, and the logs that only this node holds for others.
// It returns false if ctx has ended before.
func (f *Fleet) PassOn(ctx context.Context) bool {
	passed := f.passOn()
	return passed == nil || f.await(ctx, passed)
}

// passOn returns the condition of PassOn, which needs the fleet's lock.
func (f *Fleet) passOn() (passed func() bool) {
	var live []recent.Holder
	f.do(func() {
		for _, gateway := range f.core.LiveGateways() {
			live = append(live, recent.Holder(gateway))
		}
	})
	var orphans []routing.Offer
	f.eachLog(func(s recent.Status) {
		if !s.Active && !slices.ContainsFunc(live, s.IsHeldFor) {
			orphans = append(orphans, f.offerOf(routing.OfferPass, s.Name, s.Position))
		}
	})
	f.do(func() {
		done := f.core.PassOn(orphans)
		passed = func() bool {
			if f.offering.Load() > 0 {
				return false
			}
			f.applyChanges() // the offers of a round that has just ended
			return done()
		}
	})
	return passed
}

// StandbyOf returns the node that holds the second copy of a user's log, or "".
func (f *Fleet) StandbyOf(user string) (node string) {
	if f.linked.Load() {
		f.do(func() { node = f.core.StandbyOf(f.userName(user)) })
	}
	return node
}
