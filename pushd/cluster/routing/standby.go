package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// A gateway's replay logs end with its process, so another node, the standby, holds a second copy of each.
// The standby is the name's owner, which gets the messages anyway. If the gateway is the owner, it is the next node.
//
// The gateway only offers the name (this file), and the standby opens a log of its own (holder.go and package recent).
// The same offer serves a login, and a node that joins, stops, crashes or returns.

// standbys is the gateway's side: it chooses the standby of each partition, and offers it the names.
type standbys struct {
	*peers
	routes   *routes
	statuses *statuses

	byPartition []*peer                  // nil: there is none
	used        [partition.Last + 1]bool // a name has been offered
	checkedAt   uint64                   // the revision of byPartition
	settleAt    time.Duration

	due   []bool // by partition: its names must be offered again; nil if there is none
	dueAt time.Duration
	pause time.Duration // before the last such round
}

const (
	// settleAfter is how long the members must stay the same before a partition leaves a standby that works.
	settleAfter = time.Minute
	pauseMax    = time.Minute
)

// Offer is an entry of an offer record.
type Offer struct {
	Kind     OfferKind
	Name     partition.Name
	Text     string // of the name
	Position uint64 // of the gateway's log
}

// OfferKind says what the standby is to do.
type OfferKind uint8

// The kinds.
const (
	OfferHold    OfferKind = iota // copy the log, and keep it for the gateway
	OfferRelease                  // undo that
	OfferPass                     // copy the log of a node that stops; see pass_on.go
)

func readOffer(r *reader) Offer { return Offer{OfferKind(r.Uint()), r.name(), r.Text(), r.Fixed64()} }

func (sb *standbys) of(name partition.Name) *peer {
	if id := int(name.Partition()); id < len(sb.byPartition) {
		return sb.byPartition[id]
	}
	return nil
}

func (sb *standbys) offer(o Offer) {
	p := sb.of(o.Name)
	if p == nil {
		return
	}
	if len(p.offers) >= batchBytes {
		sb.sendOffers(p)
	}
	if p.Link.Full() {
		sb.offerAgain(o.Name.Partition())
		return
	}
	sb.used[o.Name.Partition()] = true
	p.offers.uint(uint64(o.Kind))
	p.offers.hash(uint64(o.Name))
	p.offers.text(o.Text)
	p.offers.hash(o.Position)
}

func (sb *standbys) sendOffers(p *peer) {
	if len(p.offers) > 0 {
		sb.send(p, append(writer{kindOffer}, p.offers...), true)
		p.offers = nil
	}
}

func (sb *standbys) sendAllOffers() {
	for _, p := range sb.sorted {
		sb.sendOffers(p)
	}
}

// offerAgain schedules a round of offers. The pause lets a storm of logins go first, and grows while rounds fail.
func (sb *standbys) offerAgain(id partition.ID) {
	if sb.due == nil {
		now := sb.host.Now()
		if now-sb.dueAt > 2*sb.pause {
			sb.pause = 0
		}
		sb.pause = min(max(2*sb.pause, sb.pauseMin()), pauseMax)
		sb.due, sb.dueAt = make([]bool, partition.Last+1), now+sb.pause
	}
	sb.due[id] = true
}

// offerSoon schedules the offers to a new standby. It ends a long pause, because that standby has not failed yet.
func (sb *standbys) offerSoon(id partition.ID) {
	sb.offerAgain(id)
	sb.pause = sb.pauseMin()
	sb.dueAt = min(sb.dueAt, sb.host.Now()+sb.pause)
}

func (sb *standbys) pauseMin() time.Duration { return sb.host.Limits().Silence / 3 }

// restartAt is called when a member may have lost what this node has offered.
func (sb *standbys) restartAt(p *peer) {
	for id, standby := range sb.byPartition {
		if standby == p {
			sb.offerAgain(partition.ID(id))
		}
	}
}

func (sb *standbys) takeDue() func(partition.Name) bool {
	due := sb.due
	if due == nil || sb.host.Now() < sb.dueAt {
		return nil
	}
	sb.due = nil
	return func(name partition.Name) bool { return due[name.Partition()] }
}

func (sb *standbys) tick(now time.Duration) {
	sb.sendAllOffers()
	switch {
	case sb.unmet > 0:
	case sb.checkedAt != sb.revision:
		sb.checkedAt, sb.settleAt = sb.revision, now+settleAfter
		sb.choose(false)
	case sb.settleAt != 0 && now >= sb.settleAt:
		sb.settleAt = 0
		sb.choose(true)
	}
}

// choose replaces the standbys that cannot serve. With all, it gives every partition its best standby.
func (sb *standbys) choose(all bool) {
	rt := sb.routes
	others := make([]bool, len(sb.sorted))
	var usable set
	for i, p := range sb.sorted {
		others[i] = p != sb.self && p.greeted && !p.lastRelease && sb.statuses.eligible(p)
		usable.put(p.slot, others[i])
	}
	local := rt.residentsAmong(others)
	count := max(len(rt.owners), int(partition.Everyone)+1)
	sb.byPartition = append(sb.byPartition, make([]*peer, count-len(sb.byPartition))...)
	var left grouping[partition.ID]
	for i, old := range sb.byPartition {
		id, works := partition.ID(i), old != nil && sb.bySlot[old.slot] == old && usable.has(old.slot)
		if works && !all && sb.used[id] {
			continue
		}
		next := rt.ownerOf(id)
		switch {
		case !slices.Contains(others, true):
			next = nil
		case !usable.has(next.slot):
			next = sb.sorted[local.owner(rt.table, id.Ordering(), others)]
		}
		if r, pinned := id.Region(); pinned && next != nil && (int(r) >= len(rt.regions) || next.Region != rt.regions[r]) {
			next = nil // the messages of a pinned name must stay in its region
		}
		if next == old {
			continue
		}
		sb.byPartition[i] = next
		if next != nil {
			sb.offerSoon(id)
		}
		if sb.used[id] && old != nil && sb.bySlot[old.slot] == old {
			left.add(old, id)
		}
	}
	for _, g := range left.groups {
		sb.sendPartitions(g.peer, kindRelieve, g.items)
	}
}

// steady reports whether the standbys suit the members, and have been offered all names.
func (sb *standbys) steady() bool {
	return sb.due == nil && (sb.checkedAt == sb.revision || sb.unmet > 0)
}

// lacking reports whether the logs have no standby, because no other node can be one.
func (sb *standbys) lacking() bool { return sb.of(0) == nil }
