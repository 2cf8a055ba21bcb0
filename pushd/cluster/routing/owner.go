package routing

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// owner is the role of the node that sends a name's messages to the gateways.
type owner struct {
	parts   map[partition.ID]*part // partitions that a gateway follows here
	ids     recentIDs
	dirty   map[*room]bool // rooms to reconcile
	serving int            // requests that this role has not answered
	routed  uint64
	targets []slot // scratch
}

func (o *owner) init() {
	o.parts, o.dirty, o.ids.seen = map[partition.ID]*part{}, map[*room]bool{}, map[uint64]struct{}{}
}

// part is what an owner knows of one partition. Most names have a single gateway, and their map
// holds no pointers, so the garbage collector does not scan it.
type part struct {
	followers set // gateways whose subscriptions are all here
	outdated  set // former followers whose subscriptions are not deleted yet
	first     map[partition.Name]slot
	others    map[partition.Name][]slot
	rooms     map[string]*room
}

func (p *part) subscribe(name partition.Name, s slot) {
	switch first, ok := p.first[name]; {
	case !ok:
		if p.first == nil {
			p.first = map[partition.Name]slot{}
		}
		p.first[name] = s
	case first != s && !slices.Contains(p.others[name], s):
		if p.others == nil {
			p.others = map[partition.Name][]slot{}
		}
		p.others[name] = append(p.others[name], s)
	}
}

func (p *part) unsubscribe(name partition.Name, s slot) {
	first, ok := p.first[name]
	others := p.others[name]
	switch {
	case !ok:
		return
	case first != s:
		others = slices.DeleteFunc(others, func(other slot) bool { return other == s })
	case len(others) == 0:
		delete(p.first, name)
	default:
		p.first[name], others = others[0], others[1:]
	}
	if len(others) == 0 {
		delete(p.others, name)
	} else {
		p.others[name] = others
	}
}

func (p *part) purge(s slot) {
	if p.outdated.has(s) {
		p.outdated.put(s, false)
		for name := range p.first {
			p.unsubscribe(name, s)
		}
	}
}

// settled reports whether all reachable gateways follow the partition here. Then no message of the
// partition is under way through another owner.
func (n *Node) settled(p *part) bool { return p != nil && n.live.within(p.followers) }

// receivers returns the gateways that have or may have a receiver. The result is valid until the next call.
func (n *Node) receivers(name partition.Name) []slot {
	p := n.parts[name.Partition()]
	if p == nil {
		n.targets = n.gateways.appendExcept(n.targets[:0], nil)
		return n.targets
	}
	n.targets = n.gateways.appendExcept(n.targets[:0], p.followers)
	if first, ok := p.first[name]; ok && p.followers.has(first) {
		n.targets = append(n.targets, first)
	}
	for _, s := range p.others[name] {
		if p.followers.has(s) {
			n.targets = append(n.targets, s)
		}
	}
	return n.targets
}

// withLive adds the reachable gateways that some targets lack.
func (n *Node) withLive(targets []slot) []slot {
	var has set
	for _, s := range targets {
		has.put(s, true)
	}
	return n.live.appendExcept(targets, has)
}

func (n *Node) onFollow(from *peer, r *reader) {
	serial := r.uint()
	from.follows = true
	for r.more() {
		id := r.partition()
		if id == partition.Everyone {
			r.fail()
			break
		}
		p := n.parts[id]
		if p == nil {
			p = &part{}
			n.parts[id] = p
		}
		p.purge(from.slot)
		for range r.count() {
			p.subscribe(r.name(), from.slot)
		}
		for range r.count() {
			group := r.text()
			for range r.count() {
				n.enterRoom(p, group, r.text(), r.text(), from)
			}
		}
		p.followers.put(from.slot, true)
	}
	n.confirm(from, serial, nil)
}

func (n *Node) onUnfollow(from *peer, r *reader) {
	serial := r.uint()
	for r.more() {
		n.unfollow(r.partition(), from)
	}
	n.confirm(from, serial, nil)
}

func (n *Node) unfollow(id partition.ID, gateway *peer) {
	p := n.parts[id]
	if p == nil || !p.followers.has(gateway.slot) {
		return
	}
	p.followers.put(gateway.slot, false)
	p.outdated.put(gateway.slot, true)
	n.leaveRoomsOf(p, gateway)
	if !p.followers.intersects(n.live) {
		delete(n.parts, id)
	}
}

// forgetGateway drops all that a gateway has told this owner.
func (n *Node) forgetGateway(gateway *peer) {
	if !gateway.follows {
		return
	}
	gateway.follows = false
	for id, p := range n.parts {
		n.unfollow(id, gateway)
		p.purge(gateway.slot)
	}
}

func (n *Node) onSubscribe(from *peer, r *reader) {
	serial := r.uint()
	var groups []partition.ID
	for r.more() {
		name := r.name()
		if p := n.parts[name.Partition()]; p != nil && p.followers.has(from.slot) {
			p.subscribe(name, from.slot)
		}
		if !name.IsUser() {
			groups = append(groups, name.Partition())
		}
	}
	n.confirm(from, serial, groups)
}

func (n *Node) onUnsubscribe(from *peer, r *reader) {
	for r.more() {
		name := r.name()
		if p := n.parts[name.Partition()]; p != nil {
			p.unsubscribe(name, from.slot)
		}
	}
}

// confirm tells a gateway that its records up to serial are in effect, and when messages last went
// to the groups of some partitions.
func (n *Node) confirm(to *peer, serial uint64, groups []partition.ID) {
	w := writer{kindConfirm}
	w.uint(serial)
	for _, id := range groups {
		if last := n.lastToGroup[id]; last.At != 0 {
			w.partition(id)
			w.age(n.host.Now() - last.At)
			w.uint(last.Tag)
		}
	}
	n.send(to, w, true)
}

// fanOut is a publish request while the gateways work on it.
type fanOut struct {
	from    *peer
	batch   Batch
	answer  Answer
	waiting int
}

func (n *Node) onPublish(from *peer, r *reader) {
	f := &fanOut{from: from, batch: readBatch(kindPublish, r), waiting: 1}
	if r.bad {
		return
	}
	f.answer = Answer{Serial: f.batch.Serial, Results: make([]message.Outcome, len(f.batch.Messages))}
	f.batch.routed = n.host.Stamp()
	n.serving++
	now := n.host.Now()
	var out grouping[int]
	for i := range f.batch.Messages {
		m := &f.batch.Messages[i]
		if n.ids.has(m.ID) {
			f.answer.Results[i] = message.Duplicate
			continue
		}
		n.routed++
		if n.servedAt[m.To.Partition()] = now; n.expecting {
			n.alone[m.To.Partition()] = true
		}
		n.noteGroupMessage(f.batch.origin, m, now)
		targets := n.receivers(m.To)
		if m.Everywhere {
			targets = n.withLive(targets)
		}
		for _, s := range targets {
			out.add(n.bySlot[s], i)
		}
	}
	for _, g := range out.groups {
		n.deliverAt(g.peer, f, g.items)
	}
	n.partDone(f)
}

// deliverAt sends some of the messages, given by their indexes, to one gateway.
func (n *Node) deliverAt(gateway *peer, f *fanOut, which []int) {
	b := f.batch
	if len(which) < len(b.Messages) {
		b.Messages = make([]Message, len(which))
		for k, i := range which {
			b.Messages[k] = f.batch.Messages[i]
		}
	}
	done := func(a *Answer) {
		for k, i := range which {
			if a == nil {
				n.owe(gateway, f.batch.Messages[i].To.Partition())
			}
			f.answer.Results[i] |= a.result(k)
		}
		if a != nil {
			for reason, count := range a.Counts {
				f.answer.Counts[reason] += count
			}
		}
		n.partDone(f)
	}
	switch f.waiting++; {
	case gateway.down: // it is told when it is up again
		done(nil)
	case gateway != n.self && gateway.Link.Full():
		n.reportDropped(gateway, b.Messages)
		a := &Answer{Results: slices.Repeat([]message.Outcome{message.Routed}, len(which))}
		a.Counts[push.DropLinkFull] = uint64(len(which))
		done(a)
	default:
		b.Serial = n.ask(gateway, nil, done)
		n.send(gateway, b.record(kindDeliver), true)
	}
}

func (n *Node) partDone(f *fanOut) {
	if f.waiting--; f.waiting > 0 {
		return
	}
	n.serving--
	n.rememberIDs(f)
	n.send(f.from, f.answer.Record(), !f.batch.Patient)
}
