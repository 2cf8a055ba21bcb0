package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// A gateway's replay logs end with its process, so another node, the standby, holds a second copy of each.
// The standby is the name's owner, which gets the messages anyway. If the gateway is the owner, it is the next node.
//
// The gateway only offers the name (this file). The standby subscribes to it, and copies the log with a recall (holder.go
// and log_copy.go). From then on both add the same step for each message (held_messages.go). So no login or delivery waits
// for the standby. A position is a sum of steps: if the two logs differ, the standby does not know the client's position,
// and the client gets a gap. The same offer serves a login, and a node that joins, stops, crashes or returns.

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

// The entries of an offer record.
const (
	offerHold = iota // name, its text
	offerEnd         // name, LogPosition
	offerPass        // name; see pass_on.go
)

// LogPosition describes a gateway's log to its standby.
type LogPosition struct {
	Sum        uint64 // only the low 32 bits count for a user
	Broadcasts bool   // the gateway may have had a broadcast
}

func (p LogPosition) write(w *writer) {
	w.hash(p.Sum)
	w.bool(p.Broadcasts)
}

func readLogPosition(r *reader) LogPosition { return LogPosition{r.Fixed64(), r.Bool()} }

func (sb *standbys) of(name partition.Name) *peer {
	if id := int(name.Partition()); id < len(sb.byPartition) {
		return sb.byPartition[id]
	}
	return nil
}

func (sb *standbys) offer(name partition.Name, text string) {
	if p := sb.beginEntry(offerHold, name); p != nil {
		p.offers.text(text)
	}
}

func (sb *standbys) end(name partition.Name, last LogPosition) {
	if p := sb.beginEntry(offerEnd, name); p != nil {
		last.write(&p.offers)
	}
}

func (sb *standbys) beginEntry(mode uint64, name partition.Name) *peer {
	p := sb.of(name)
	if p == nil {
		return nil
	}
	if len(p.offers) >= batchBytes {
		sb.sendOffers(p)
	}
	if p.Link.Full() {
		sb.offerAgain(name.Partition())
		return nil
	}
	sb.used[name.Partition()] = true
	p.offers.uint(mode)
	p.offers.hash(uint64(name))
	return p
}

func (sb *standbys) sendOffers(p *peer) {
	if len(p.offers) > 0 {
		sb.send(p, append(writer{kindOffer}, p.offers...), true)
		p.offers = nil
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

func (sb *standbys) onNotHeld(r *reader) {
	for r.More() {
		sb.offerAgain(r.partition())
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
	for _, p := range sb.sorted {
		sb.sendOffers(p)
	}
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
		others[i] = p != sb.self && p.greeted && sb.statuses.eligible(p)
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
