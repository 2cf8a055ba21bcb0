package routing

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// gateway is the role of the node that has a user's connections or a group's members.
type gateway struct {
	*peers
	routes *routes

	local   map[partition.ID]*subscriptions
	unsent  []*peer   // owners with subscriptions to send
	meeting []*waiter // until no member is expected or unmet
	held    heldNames
	repeats repeats
	lanesAt uint64 // the revision at the last delivery

	arrived   []partition.ID // their moves have ended, but this node does not follow them yet
	arrivedAt time.Duration  // of the first

	troubleAt map[partition.ID]time.Duration // a loss
	detours   map[partition.ID]lastArrival   // of messages that may have gone around the owner of a later recall

	gaps

	cuts map[partition.ID]lastArrival // of recalls
}

// lastArrival describes the last records of some kind. The zero value stands for none.
type lastArrival struct {
	from    *peer // of the last one
	at      time.Duration
	otherAt time.Duration // the last one from any other node
}

func (a lastArrival) with(from *peer, now time.Duration) lastArrival {
	return lastArrival{from, now, a.notFrom(from)}
}

// notFrom returns when the last record came from another node than p, or 0.
func (a lastArrival) notFrom(p *peer) time.Duration {
	if a.from == p {
		return a.otherAt
	}
	return a.at
}

// isDetour also counts the standby for a failed owner. That owner can return while the standby's messages are still
// on their way to other gateways.
func (gw *gateway) isDetour(id partition.ID, from *peer) bool {
	if from != gw.routes.ownerOf(id) {
		return true
	}
	if int(id.Ordering()) >= len(gw.routes.owners) {
		return false
	}
	home := gw.routes.homeOf(id).state
	return home.Down() && !home.Left()
}

func (gw *gateway) noteDetour(id partition.ID, from *peer, now time.Duration) {
	gw.detours[id] = gw.detours[id].with(from, now)
}

// lastDetour returns when a message last went around an owner. The messages that this owner has sent do not count:
// it was only quicker than this gateway to take the partition over.
func (gw *gateway) lastDetour(id partition.ID, owner *peer) time.Duration {
	return gw.detours[id].notFrom(owner)
}

func (gw *gateway) steadyFor(name partition.Name) time.Duration {
	s := gw.local[name.Partition()]
	if s == nil || gw.routes.moveOf(name.Partition()) != nil {
		return 0
	}
	return gw.host.Now() - s.followedAt
}

// noteTrouble notes that this node may not know all messages of a partition.
func (gw *gateway) noteTrouble(id partition.ID) { gw.troubleAt[id] = gw.host.Now() }

func (gw *gateway) lastTrouble(id partition.ID) time.Duration {
	return max(gw.troubleAt[id], gw.troubleAt[partition.Everyone])
}

func (gw *gateway) subscribed(name partition.Name) bool {
	s := gw.local[name.Partition()]
	return s != nil && slices.Contains(s.names, name)
}

// subscribedSince reports whether a partition has got a subscription from the given time on.
func (gw *gateway) subscribedSince(id partition.ID, since time.Duration) bool {
	s := gw.local[id]
	return id == partition.Everyone || s != nil && s.addedAt >= since
}

// subscribedBefore reports whether all subscriptions of a partition are older than a serial.
func (gw *gateway) subscribedBefore(id partition.ID, serial uint64) bool {
	s := gw.local[id]
	return s != nil && s.addedAfter < serial
}

// subscriptions is what a gateway has in one partition.
type subscriptions struct {
	names      []partition.Name
	serial     uint64        // the owner knows all names once it has confirmed this serial
	addedAt    time.Duration // of the newest name
	addedAfter uint64        // the last serial before that
	followedAt time.Duration // when they were last sent as a whole
	rooms      map[string]*roomView
}

func (gw *gateway) subscriptionsOf(id partition.ID) *subscriptions {
	s := gw.local[id]
	if s == nil {
		s = &subscriptions{}
		gw.local[id] = s
	}
	return s
}

func (gw *gateway) dropIfEmpty(id partition.ID) {
	if s := gw.local[id]; len(s.names) == 0 && len(s.rooms) == 0 {
		delete(gw.local, id)
	}
}

func (gw *gateway) subscribe(name partition.Name) {
	gw.held.remove(name)
	if name == 0 { // every gateway gets the broadcasts
		return
	}
	id := name.Partition()
	s := gw.subscriptionsOf(id)
	if slices.Contains(s.names, name) {
		return
	}
	s.names, s.addedAt, s.addedAfter = append(s.names, name), gw.host.Now(), gw.serial
	if len(gw.byName) == 1 && !gw.expecting { // the receiver may be older than this state machine
		gw.beginServing(1)
	}
	if gw.routes.moveOf(id) == nil {
		s.serial = gw.serial + 1 // the record gets this serial or a later one
		gw.queueSubscription(name, false)
	}
}

func (gw *gateway) queueSubscription(name partition.Name, onlyHeld bool) {
	owner := gw.routes.ownerOf(name.Partition())
	if len(owner.subscribe) == 0 {
		gw.unsent = append(gw.unsent, owner)
	}
	owner.subscribe.hash(uint64(name))
	if onlyHeld {
		owner.onlyHeld = append(owner.onlyHeld, name)
	}
	if len(owner.subscribe) >= batchBytes {
		gw.sendSubscriptions()
	}
}

func (gw *gateway) sendSubscriptions() {
	for _, owner := range gw.unsent {
		w := writer{kindSubscribe}
		w.uint(gw.nextSerial())
		gw.send(owner, append(w, owner.subscribe...), true)
		gw.sendOnlyHeld(owner, owner.onlyHeld)
		owner.subscribe, owner.onlyHeld = nil, nil
	}
	gw.unsent = gw.unsent[:0]
}

// sendOnlyHeld tells an owner which of some subscriptions have no receiver. A later subscribe record undoes that.
func (gw *gateway) sendOnlyHeld(owner *peer, names []partition.Name) {
	var w writer
	for _, name := range names {
		if !gw.subscribed(name) {
			w.hash(uint64(name))
		}
	}
	if len(w) > 0 {
		gw.send(owner, append(writer{kindOnlyHeld}, w...), false)
	}
}

// askToConfirm returns a serial that the member confirms when it has read all earlier records.
func (gw *gateway) askToConfirm(p *peer) uint64 {
	gw.sendSubscriptions()
	w := writer{kindSubscribe}
	w.uint(gw.nextSerial())
	gw.send(p, w, true)
	return gw.serial
}

func (gw *gateway) checkOwner(member string) (confirmed bool) {
	p := gw.byName[member]
	if p == nil || p.state.Down() || p.state.Left() {
		return true
	}
	confirmed = p.confirmed >= p.checked
	p.checked = gw.askToConfirm(p)
	return confirmed
}

func (gw *gateway) unsubscribe(name partition.Name) {
	if held := gw.held.remove(name); gw.removeName(name) || held {
		gw.updateOwner(name)
	}
}

// removeName reports whether the name had receivers.
func (gw *gateway) removeName(name partition.Name) bool {
	if !gw.subscribed(name) {
		return false
	}
	s := gw.local[name.Partition()]
	s.names = slices.DeleteFunc(s.names, func(other partition.Name) bool { return other == name })
	gw.dropIfEmpty(name.Partition())
	return true
}

// updateOwner is called when a name has lost its receivers or its held log.
func (gw *gateway) updateOwner(name partition.Name) {
	id := name.Partition()
	if name == 0 || gw.subscribed(name) || gw.routes.moveOf(id) != nil {
		return
	}
	gw.sendSubscriptions()
	w := writer{kindUnsubscribe}
	if gw.held.has(name) {
		w[0] = kindOnlyHeld
	}
	w.hash(uint64(name))
	gw.send(gw.routes.ownerOf(id), w, false)
}

// follow sends an owner all that this gateway has in some partitions.
func (gw *gateway) follow(owner *peer, ids []partition.ID) {
	gw.sendSubscriptions()
	for len(ids) > 0 {
		w := writer{kindFollow}
		owner.followed = gw.nextSerial()
		w.uint(owner.followed)
		var onlyHeld []partition.Name
		for ; len(ids) > 0 && len(w) < batchBytes; ids = ids[1:] {
			held := slices.Clone(gw.held.byPartition[ids[0]])
			onlyHeld = append(onlyHeld, held...)
			w.partition(ids[0])
			gw.local[ids[0]].write(&w, held, gw.host.Now())
		}
		gw.send(owner, w, true)
		gw.sendOnlyHeld(owner, onlyHeld)
	}
}

func (s *subscriptions) write(w *writer, held []partition.Name, now time.Duration) {
	var names []partition.Name
	var rooms map[string]*roomView
	if s != nil {
		s.serial, s.followedAt = 0, now
		names, rooms = s.names, s.rooms
	}
	w.uint(uint64(len(names) + len(held)))
	for _, name := range append(held, names...) {
		w.hash(uint64(name))
	}
	w.uint(uint64(len(rooms)))
	if len(rooms) == 0 {
		return
	}
	for _, group := range slices.Sorted(maps.Keys(rooms)) {
		w.text(group)
		writeUsers(w, rooms[group].here)
	}
}

// waiter waits until the owners of some names have confirmed this node's subscriptions.
type waiter struct {
	names []partition.Name
	since time.Duration
	done  func(confirmed bool)

	serial uint64 // in the queue of an owner: what the owner must confirm first
}

func (gw *gateway) await(names []partition.Name, done func(confirmed bool)) (waits bool) {
	if gw.expecting && gw.host.Now() >= gw.expectedBy {
		gw.serveUnheard(names)
		return false
	}
	queue, serial := gw.blocking(names)
	if queue != nil {
		*queue = append(*queue, &waiter{names, gw.host.Now(), done, serial})
	}
	return queue != nil
}

// serveUnheard arranges a gap for receivers that cannot wait any longer for the expected members.
func (gw *gateway) serveUnheard(names []partition.Name) {
	for _, name := range names {
		gw.unheard.addName(name, gw.host.Now())
	}
}

// blocking returns the queue in which to wait for some names, or nil. An owner's queue comes with waiter.serial.
func (gw *gateway) blocking(names []partition.Name) (queue *[]*waiter, serial uint64) {
	if (gw.expecting || gw.unmet > 0) && len(names) > 0 {
		return &gw.meeting, 0
	}
	for _, name := range names {
		id := name.Partition()
		if m := gw.routes.moveOf(id); m != nil {
			return &m.waiters, 0
		}
		owner := gw.routes.ownerOf(id)
		serial = owner.followed
		if s := gw.local[id]; s != nil {
			serial = max(serial, s.serial)
		}
		if owner.confirmed < serial {
			return &owner.waiters, serial
		}
	}
	return nil, 0
}

func (gw *gateway) recheck(queue *[]*waiter) { gw.recheckUpTo(queue, math.MaxUint64) }

// recheckUpTo leaves the waiters for later serials in place. During a storm, an owner has thousands of waiters, and
// each of its confirmations concerns only a few.
func (gw *gateway) recheckUpTo(queue *[]*waiter, confirmed uint64) {
	var due []*waiter
	*queue = slices.DeleteFunc(*queue, func(w *waiter) bool {
		if w.serial <= confirmed {
			due = append(due, w)
		}
		return w.serial <= confirmed
	})
	for _, w := range due {
		if next, serial := gw.blocking(w.names); next != nil {
			w.serial = serial
			*next = append(*next, w)
		} else {
			w.done(true)
		}
	}
}

func (gw *gateway) allMet() { gw.recheck(&gw.meeting) }

func expireQueue(queue *[]*waiter, before time.Duration) {
	for len(*queue) > 0 && (*queue)[0].since < before {
		w := (*queue)[0]
		*queue = (*queue)[1:]
		w.done(false)
	}
}

func (gw *gateway) expire(now, silence time.Duration) {
	gw.repeats.expire(now)
	switch {
	case !gw.expecting:
		expireQueue(&gw.meeting, now-2*silence)
	case now >= gw.expectedBy:
		waiters := gw.meeting
		gw.meeting = nil
		for _, w := range waiters {
			gw.serveUnheard(w.names)
			w.done(true)
		}
	}
	for _, p := range gw.sorted {
		expireQueue(&p.waiters, now-2*silence)
	}
}

func (gw *gateway) onDeliver(from *peer, b *Batch) {
	t, now := Ticket{Source: Source{b.origin == gw.origin, b.Itemized, b.sent, b.routed}, from: from, serial: b.Serial, patient: b.Patient}, gw.host.Now()
	t.Lane = gw.laneOf(from, b.Messages)
	messages, seen := b.Messages[:0], gw.repeats.of(b.origin, b.floor, now)
	var doubtful [][]byte
	for i, m := range b.Messages {
		if seen.covers(&m) {
			// A log that was copied since the first copy may lack the message, but no receiver must get it twice.
			if cuts, ok := gw.cuts[m.To.Partition()]; ok && seen.precedes(&m, cuts) {
				doubtful = append(doubtful, m.Body)
			}
			t.skipped = append(t.skipped, skipped{i, gw.resultOfRepeat(&m)})
			continue
		}
		seen.add(&m, from, now)
		if m.rerouted && gw.isDetour(m.To.Partition(), from) {
			gw.noteDetour(m.To.Partition(), from, now)
		}
		messages = append(messages, m)
	}
	if doubtful != nil && gw.held.host != nil {
		gw.held.host.Repeated(doubtful)
	}
	if len(messages) == 0 && t.Lane != 0 {
		gw.delivered(t, nil, &Counts{}, nil)
		return
	}
	gw.host.Deliver(t, messages)
}

func (gw *gateway) noteCut(name partition.Name, owner *peer) {
	gw.cuts[name.Partition()] = gw.cuts[name.Partition()].with(owner, gw.host.Now())
}

// laneOf gives the partitions of each owner a lane. A delivery in lane 0 separates the deliveries before a
// change of owners from those after it.
func (gw *gateway) laneOf(from *peer, messages []Message) int {
	if gw.lanesAt != gw.revision {
		gw.lanesAt = gw.revision
		return 0
	}
	for i := range messages {
		if to := messages[i].To; to == 0 || gw.routes.ownerOf(to.Partition()) != from {
			return 0
		}
	}
	return 1 + int(from.slot)
}

// resultOfRepeat cannot count connections: that answer went to the owner that has failed.
func (gw *gateway) resultOfRepeat(m *Message) message.Outcome {
	if m.To == 0 || gw.subscribed(m.To) {
		return message.Duplicate
	}
	return message.Absent
}

func (gw *gateway) delivered(t Ticket, results []message.Outcome, counts *Counts, each []Counts) {
	a := Answer{Serial: t.serial, Results: results, Counts: *counts, Each: each}
	if len(t.skipped) > 0 {
		a.Results = withSkipped(results, t.skipped, func(s skipped) message.Outcome { return s.result })
		if each != nil {
			a.Each = withSkipped(each, t.skipped, func(skipped) Counts { return Counts{} })
		}
	}
	gw.sendAnswer(t.from, &a, !t.patient)
}

// withSkipped returns the values of the delivered messages, with a value for each skipped message in its place.
func withSkipped[T any](delivered []T, left []skipped, valueOf func(skipped) T) []T {
	all := make([]T, 0, len(delivered)+len(left))
	for _, s := range left {
		n := s.index - len(all)
		all, delivered = append(append(all, delivered[:n]...), valueOf(s)), delivered[n:]
	}
	return append(all, delivered...)
}
