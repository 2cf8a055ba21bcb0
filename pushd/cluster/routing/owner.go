package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// owner is the role of the node that sends a name's messages to the gateways.
type owner struct {
	*peers
	gateway   *gateway
	routes    *routes
	requests  *requests
	losses    *losses
	ids       *recentIDs
	rooms     *rooms
	steadyFor func(now time.Duration) time.Duration // see view.View

	parts     table[*part] // partitions that a gateway follows here
	serving   int          // requests that this role has not answered
	postponed []*fanOut    // see order.go
	routed    uint64
	turnOrder uint64 // of the last decision about online users
	names     int    // in all parts
	preloaded int    // keeps the compiler from removing preload
	flooded   int    // see Stats
	floodedAt uint64 // the revision at which flooded was counted

	targets []slot // is reused
}

func (ow *owner) part(id partition.ID) *part {
	if p := ow.parts.find(id); p != nil {
		return *p
	}
	return nil
}

// unused reports whether no gateway follows here, and all requests are answered.
func (ow *owner) unused() bool {
	for _, p := range ow.parts.all {
		if p.followers.intersects(ow.live) {
			return false
		}
	}
	return ow.serving == 0
}

// part is what an owner knows of one partition. The fields that a message needs come first, in one cache line.
type part struct {
	followers    set       // gateways whose subscriptions are all here
	fewFollowers [1]uint64 // the memory of followers for up to 64 nodes
	subscribers  subscribers
	openedAt     time.Duration // when a gateway last followed; 0 if that has settled the partition
	outdated     set           // former followers whose subscriptions are not deleted yet
	rooms        map[string]*room
	names        *int // see owner
}

func (p *part) subscribe(name partition.Name, s slot)   { *p.names += p.subscribers.add(name, s) }
func (p *part) unsubscribe(name partition.Name, s slot) { *p.names += p.subscribers.remove(name, s) }

func (p *part) purge(s slot) {
	if p.outdated.has(s) {
		p.outdated.put(s, false)
		*p.names += p.subscribers.removeGateway(s)
	}
}

// settled reports whether all reachable gateways follow the partition here. Then no message of the
// partition is under way through another owner.
func (p *part) settled(live set) bool { return p != nil && live.within(p.followers) }

// receivers returns the gateways that have or may have a receiver. The result is valid until the next call.
func (ow *owner) receivers(name partition.Name) []slot {
	p := ow.part(name.Partition())
	if p == nil {
		ow.targets = ow.gateways.appendExcept(ow.targets[:0], nil)
		return ow.targets
	}
	ow.targets = ow.gateways.appendExcept(ow.targets[:0], p.followers)
	for _, s := range p.subscribers.of(name) {
		if p.followers.has(s.gateway) {
			ow.targets = append(ow.targets, s.gateway)
		}
	}
	return ow.targets
}

// withLive adds the reachable gateways that some targets lack.
func (ow *owner) withLive(targets []slot) []slot {
	var has set
	for _, s := range targets {
		has.put(s, true)
	}
	return ow.live.appendExcept(targets, has)
}

func (ow *owner) onFollow(from *peer, r *reader) {
	serial := r.Uint()
	now := ow.host.Now()
	from.follows = true
	ow.revision++
	for r.More() {
		id := r.partition()
		if id == partition.Everyone {
			r.Fail()
			break
		}
		p := ow.part(id)
		if p == nil {
			p = &part{names: &ow.names}
			p.followers = p.fewFollowers[:]
			*ow.parts.add(id) = p
		}
		p.purge(from.slot)
		for range r.Count() {
			p.subscribe(r.name(), from.slot)
		}
		for range r.Count() {
			group := r.Text()
			for range r.Count() {
				ow.rooms.enterRoom(p, group, r.Text(), r.Text(), from)
			}
		}
		p.followers.put(from.slot, true)
		p.openedAt = now
		if p.settled(ow.live) {
			p.openedAt = 0
		}
	}
	ow.resumePostponed()
	ow.confirm(from, serial)
}

func (ow *owner) onUnfollow(from *peer, r *reader) {
	serial := r.Uint()
	for r.More() {
		ow.unfollow(r.partition(), from)
	}
	ow.confirm(from, serial)
}

func (ow *owner) unfollow(id partition.ID, gateway *peer) {
	p := ow.part(id)
	if p == nil || !p.followers.has(gateway.slot) {
		return
	}
	p.followers.put(gateway.slot, false)
	p.outdated.put(gateway.slot, true)
	ow.revision++
	ow.rooms.leaveRoomsOf(p, gateway)
	if !p.followers.intersects(ow.live) {
		ow.parts.remove(id)
		ow.names -= p.subscribers.names()
		p.subscribers = nil
	}
}

// forgetGateway drops all that a gateway has told this owner.
func (ow *owner) forgetGateway(gateway *peer) {
	if !gateway.follows {
		return
	}
	gateway.follows = false
	for id, p := range ow.parts.all {
		ow.unfollow(id, gateway)
		p.purge(gateway.slot)
	}
}

func (ow *owner) onSubscribe(from *peer, r *reader) {
	serial := r.Uint()
	for r.More() {
		name := r.name()
		if p := ow.part(name.Partition()); p != nil && p.followers.has(from.slot) {
			p.subscribe(name, from.slot)
		}
	}
	ow.confirm(from, serial)
}

func (ow *owner) onUnsubscribe(from *peer, r *reader) {
	for r.More() {
		name := r.name()
		if p := ow.part(name.Partition()); p != nil {
			p.unsubscribe(name, from.slot)
		}
	}
}

func (ow *owner) onOnlyHeld(from *peer, r *reader) {
	for r.More() {
		if s := ow.subscriber(r.name(), from); s != nil {
			s.onlyHolds = true
		}
	}
}

// subscriber returns nil unless a gateway follows a name's partition here, and has subscribed to the name.
func (ow *owner) subscriber(name partition.Name, gateway *peer) *subscriber {
	if p := ow.part(name.Partition()); p != nil && p.followers.has(gateway.slot) {
		return p.subscribers.find(name, gateway.slot)
	}
	return nil
}

// confirm tells a gateway that its records up to serial are in effect.
func (ow *owner) confirm(to *peer, serial uint64) {
	w := writer{kindConfirm}
	w.uint(serial)
	ow.send(to, w, true)
}

// fanOut is a publish request while the gateways work on it.
type fanOut struct {
	from    *peer
	batch   *Batch
	answer  Answer
	waiting int

	reliedAt time.Duration // when the messages went only to the subscribed gateways; 0 if they went to all
	sent     []group[int]  // the indexes of each gateway's messages
}

func (ow *owner) onPublish(from *peer, b *Batch) {
	f := &fanOut{from: from, batch: b, waiting: 1}
	// An earlier flight may have been lost with this node's previous process, and must not be overtaken.
	// An answer without results makes the entry node send both again.
	from.inOrder = from.inOrder || f.batch.drained
	if !from.inOrder {
		ow.sendAnswer(from, &Answer{Serial: f.batch.Serial}, true)
		return
	}
	f.answer = Answer{Serial: f.batch.Serial, Results: make([]message.Outcome, len(f.batch.Messages))}
	ow.serving++
	ow.fanOutInOrder(f)
}

func (ow *owner) fanOut(f *fanOut) {
	f.batch.routed = ow.host.Stamp()
	if f.batch.drained {
		clear(f.from.bypassed)
	}
	now := ow.host.Now()
	trusting := ow.steadyFor(now) >= ow.host.Limits().Silence // otherwise gateways may have subscribed elsewhere
	if trusting {
		f.reliedAt = now
	}
	ow.preload(f.batch.Messages)
	out := grouping[int]{size: ow.shareOf(len(f.batch.Messages))}
	for i := range f.batch.Messages {
		m := &f.batch.Messages[i]
		if ow.ids.has(m.ID) {
			f.answer.Results[i] = message.Duplicate
			continue
		}
		ow.routed++
		for _, s := range ow.targetsOf(m, trusting, now) {
			out.add(ow.bySlot[s], i)
		}
	}
	f.sent = out.groups
	for _, g := range out.groups {
		ow.deliverAt(g.peer, f, g.items)
	}
	ow.partDone(f)
}

// preload reads the state that a batch needs. In so short a loop, the processor fetches the memory for many messages
// at once, instead of waiting for each in turn.
func (ow *owner) preload(messages []Message) {
	for i := range messages {
		id := messages[i].To.Partition()
		if p := ow.part(id); p != nil {
			ow.preloaded += len(p.subscribers)
		}
		ow.preloaded += int(ow.losses.reliedAt(id))
	}
	for i := range messages {
		if p := ow.part(messages[i].To.Partition()); p != nil && len(p.subscribers) > 0 {
			ow.preloaded += int(p.subscribers[p.subscribers.guess(keyOf(messages[i].To))].gateway)
		}
	}
}

// targetsOf returns the gateways for a message. The result is valid until the next call.
func (ow *owner) targetsOf(m *Message, trusting bool, now time.Duration) []slot {
	region := ow.routes.ownRegionOf(m.To.Partition())
	ow.losses.noteRouted(m.To, trusting || region != nil, now)
	if !trusting && region == nil {
		return ow.gateways.appendExcept(ow.targets[:0], nil)
	}
	targets := ow.receivers(m.To)
	if m.Everywhere {
		targets = ow.withLive(targets)
	}
	if !trusting { // a region that is cut off keeps serving its pinned names
		for i, p := range ow.sorted {
			if region[i] && !p.state.Left() && !slices.Contains(targets, p.slot) {
				targets = append(targets, p.slot)
			}
		}
	}
	return targets
}

// deliverAt sends some of the messages, given by their indexes, to one gateway.
func (ow *owner) deliverAt(gateway *peer, f *fanOut, which []int) {
	done := func(a *Answer) {
		defer ow.partDone(f)
		if a == nil {
			if needed := ow.spareStandby(f, gateway, which); len(needed) > 0 {
				ow.bounce(f, gateway, needed)
			}
			return
		}
		f.answer.addCounts(a, which, len(f.batch.Messages))
		for k, i := range which {
			f.answer.Results[i] |= a.result(k)
		}
	}
	f.waiting++
	switch {
	case gateway.state.Down() || f.from.bypassed.has(gateway.slot):
		done(nil)
	case gateway != ow.self && gateway.Link.Full():
		ow.losses.markLost(gateway, pick(f.batch.Messages, which))
		a := &Answer{Results: slices.Repeat([]message.Outcome{message.Routed}, len(which))}
		a.Counts[push.DropLinkFull] = uint64(len(which))
		if f.batch.Itemized {
			a.Each = slices.Repeat([]Counts{{push.DropLinkFull: 1}}, len(which))
		}
		done(a)
	default:
		b := *f.batch
		b.Serial = ow.requests.ask(gateway, nil, done)
		ow.sendBatch(gateway, kindDeliver, &b, which)
	}
}

// spareStandby replaces the messages that an unreachable gateway needs only as a standby with markers, and returns
// the others. A missing standby is no missing recipient, so the publisher does not hear of it. If this node fails with
// its markers, the hello of a third node tells the standby of its outage. That does not hold if this node may be the one
// that is cut off: its clients can then resume from the standby's log, which lacks the messages.
func (ow *owner) spareStandby(f *fanOut, gateway *peer, which []int) (needed []int) {
	now := ow.host.Now()
	if f.reliedAt == 0 || ow.steadyFor(now) < now-f.reliedAt || len(ow.sorted) <= 2 {
		return which
	}
	var spared []int
	for _, i := range which {
		m := &f.batch.Messages[i]
		if s := ow.subscriber(m.To, gateway); s != nil && s.onlyHolds && !m.Everywhere {
			spared = append(spared, i)
		} else {
			needed = append(needed, i)
		}
	}
	if spared != nil {
		ow.losses.markLost(gateway, pick(f.batch.Messages, spared))
	}
	return needed
}

// checkLate finds the fan-outs that losses.outdatedMarkers may leave out, although they were still under way when
// another owner took over.
func (ow *owner) checkLate(f *fanOut) {
	now := ow.host.Now()
	took := now - f.reliedAt
	if f.reliedAt == 0 || ow.steadyFor(now) >= took || took < ow.host.Limits().Silence/2 {
		return
	}
	for _, p := range ow.sorted {
		missed := f.sentOnlyToOthers(p)
		if len(missed) > 0 && p != ow.self && !p.state.Left() {
			ow.losses.markLate(p, missed, f.reliedAt)
		}
	}
}

func (f *fanOut) sentOnlyToOthers(gateway *peer) []Message {
	var own, others []int
	for _, g := range f.sent {
		if g.peer == gateway {
			own = g.items
		} else {
			others = append(others, g.items...)
		}
	}
	slices.Sort(others)
	others = slices.DeleteFunc(slices.Compact(others), func(i int) bool {
		_, found := slices.BinarySearch(own, i)
		return found
	})
	return pick(f.batch.Messages, others)
}

func (ow *owner) partDone(f *fanOut) {
	f.waiting--
	if f.waiting > 0 {
		return
	}
	ow.serving--
	ow.checkLate(f)
	ow.ids.remember(f)
	ow.sendAnswer(f.from, &f.answer, !f.batch.Patient)
}
