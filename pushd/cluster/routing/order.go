package routing

import "time"

// Each entry node moves a partition at its own time. So that all members of a group still see one
// order, the new owner holds the group's messages until the partition is settled: an entry node follows
// at the new owner only after its messages through the old owner have arrived.

// orderWait limits that wait, because nodes can disagree on the owner for long.
func (ps *peers) orderWait() time.Duration { return ps.host.Limits().Silence / 3 }

// needsOneOrder is false after an owner's failure, which has delayed the message enough.
func (m *Message) needsOneOrder() bool { return !m.To.IsUser() && !m.rerouted }

func (ow *owner) awaitsOldOwner(f *fanOut) bool {
	for i := range f.batch.Messages {
		if m := &f.batch.Messages[i]; m.needsOneOrder() {
			p := ow.part(m.To.Partition().Ordering())
			if p != nil && p.openedAt != 0 && !p.settled(ow.live) && ow.expectsFollowers(p) {
				return true
			}
		}
	}
	return false
}

// expectsFollowers reports whether the missing gateways may still follow. If all members have the same list, they
// choose the same owner, and one that is merely slow does so before its link fails.
func (ow *owner) expectsFollowers(p *part) bool {
	waited := ow.host.Now() - p.openedAt
	return waited < ow.orderWait() || waited < ow.host.Limits().Silence && ow.routes.statuses.agreed()
}

// fanOutInOrder sends a batch to the gateways, or queues it after the earlier batches of its entry node.
func (ow *owner) fanOutInOrder(f *fanOut) {
	if f.from.postponed || ow.awaitsOldOwner(f) {
		f.from.postponed = true
		ow.postponed = append(ow.postponed, f)
		return
	}
	ow.fanOut(f)
}

func (ow *owner) resumePostponed() {
	batches := ow.postponed
	ow.postponed = nil
	for _, f := range batches {
		f.from.postponed = false
	}
	for _, f := range batches {
		ow.fanOutInOrder(f)
	}
}

// holdUntilMet holds messages while this node meets its first members. Until then it takes itself for the owner of all
// partitions, and the members may not count it. Its messages would bypass the order on which a Recall relies.
func (en *entry) holdUntilMet() { en.starting = en.starting || en.expecting || !en.routes.hasStarted() }

// endStart releases these messages once each member has responded or is down.
func (en *entry) endStart(now time.Duration) {
	if en.starting && (en.unmet == 0 || now-en.listAt >= 2*en.host.Limits().Silence) {
		en.starting, en.releaseDue = false, true
	}
}
