package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// gateway is the role of the node that has a user's connections or a group's members.
type gateway struct {
	local   map[partition.ID]*subscriptions
	unsent  []*peer   // owners with subscriptions to send
	meeting []*waiter // until no member is unmet

	lastToGroup map[partition.ID]GroupMessage // as far as this node knows
}

// GroupMessage describes the last message to any group of a partition.
type GroupMessage struct {
	At  time.Duration // 0 if there was none
	Tag uint64        // the same on all nodes; 0 if the message is not known, or has no place in one order
}

func (n *Node) noteGroupMessage(origin uint64, m *Message, now time.Duration) {
	switch {
	case m.To == 0:
		n.lastToGroup[partition.Everyone] = GroupMessage{At: now}
	case !m.To.IsUser():
		n.lastToGroup[m.To.Partition()] = GroupMessage{now, origin<<32 ^ m.number}
	}
}

func (g *gateway) init() {
	g.local, g.lastToGroup = map[partition.ID]*subscriptions{}, map[partition.ID]GroupMessage{}
}

// subscriptions is what a gateway has in one partition.
type subscriptions struct {
	names  []partition.Name
	serial uint64 // the owner knows all names once it has confirmed this serial
	rooms  map[string]*roomView
}

func (n *Node) subscriptionsOf(id partition.ID) *subscriptions {
	s := n.local[id]
	if s == nil {
		s = &subscriptions{}
		n.local[id] = s
	}
	return s
}

func (n *Node) dropIfEmpty(id partition.ID) {
	if s := n.local[id]; len(s.names) == 0 && len(s.rooms) == 0 {
		delete(n.local, id)
	}
}

// Subscribe asks for the messages of a user or group.
func (n *Node) Subscribe(name partition.Name) {
	id := name.Partition()
	s := n.subscriptionsOf(id)
	if slices.Contains(s.names, name) {
		return
	}
	if s.names = append(s.names, name); n.moveOf(id) != nil {
		return
	}
	owner := n.ownerOf(id)
	if len(owner.subscribe) == 0 {
		n.unsent = append(n.unsent, owner)
	}
	owner.subscribe.hash(uint64(name))
	if s.serial = n.serial + 1; len(owner.subscribe) >= batchBytes { // the record gets this serial or a later one
		n.sendSubscriptions()
	}
}

func (n *Node) sendSubscriptions() {
	for _, owner := range n.unsent {
		w := writer{kindSubscribe}
		w.uint(n.nextSerial())
		n.send(owner, append(w, owner.subscribe...), true)
		owner.subscribe = nil
	}
	n.unsent = n.unsent[:0]
}

// Unsubscribe ends a subscription.
func (n *Node) Unsubscribe(name partition.Name) {
	id := name.Partition()
	s := n.local[id]
	if s == nil || !slices.Contains(s.names, name) {
		return
	}
	s.names = slices.DeleteFunc(s.names, func(other partition.Name) bool { return other == name })
	n.dropIfEmpty(id)
	if n.moveOf(id) == nil {
		n.sendSubscriptions()
		w := writer{kindUnsubscribe}
		w.hash(uint64(name))
		n.send(n.ownerOf(id), w, false)
	}
}

// follow sends an owner all that this gateway has in some partitions.
func (n *Node) follow(owner *peer, ids []partition.ID) {
	n.sendSubscriptions()
	for len(ids) > 0 {
		w := writer{kindFollow}
		owner.followed = n.nextSerial()
		w.uint(owner.followed)
		for ; len(ids) > 0 && len(w) < batchBytes; ids = ids[1:] {
			w.partition(ids[0])
			n.local[ids[0]].write(&w)
		}
		n.send(owner, w, true)
	}
}

func (s *subscriptions) write(w *writer) {
	if s == nil {
		*w = append(*w, 0, 0)
		return
	}
	s.serial = 0
	w.uint(uint64(len(s.names)))
	for _, name := range s.names {
		w.hash(uint64(name))
	}
	w.uint(uint64(len(s.rooms)))
	for _, group := range slices.Sorted(maps.Keys(s.rooms)) {
		w.text(group)
		writeUsers(w, s.rooms[group].here)
	}
}

// waiter waits until the owners of some names have confirmed this node's subscriptions.
type waiter struct {
	names []partition.Name
	since time.Duration
	done  func(confirmed bool)
}

// Await calls done when all further messages to the subscribed names will come to this node, or with
// false when an owner takes too long. If that is so already, it returns false and does not call done.
func (n *Node) Await(names []partition.Name, done func(confirmed bool)) (waits bool) {
	if n.expecting {
		for _, name := range names {
			n.unheard[name.Partition()] = true
		}
		return false
	}
	queue := n.blocking(names)
	if queue != nil {
		*queue = append(*queue, &waiter{names, n.host.Now(), done})
	}
	return queue != nil
}

// blocking returns the queue in which to wait for some names, or nil.
func (n *Node) blocking(names []partition.Name) *[]*waiter {
	if n.unmet > 0 && len(names) > 0 {
		return &n.meeting
	}
	for _, name := range names {
		id := name.Partition()
		if m := n.moveOf(id); m != nil {
			return &m.waiters
		}
		owner := n.ownerOf(id)
		if s := n.local[id]; owner.confirmed < owner.followed || s != nil && owner.confirmed < s.serial {
			return &owner.waiters
		}
	}
	return nil
}

func (n *Node) recheck(queue *[]*waiter) {
	waiters := *queue
	*queue = nil
	for _, w := range waiters {
		if next := n.blocking(w.names); next != nil {
			*next = append(*next, w)
		} else {
			w.done(true)
		}
	}
}

func (n *Node) expireWaiters(now, silence time.Duration) {
	expire := func(queue *[]*waiter) {
		for len(*queue) > 0 && now-(*queue)[0].since > 2*silence {
			w := (*queue)[0]
			*queue = (*queue)[1:]
			w.done(false)
		}
	}
	expire(&n.meeting)
	for _, m := range n.moves {
		expire(&m.waiters)
	}
	for _, p := range n.sorted {
		expire(&p.waiters)
	}
}

func (n *Node) onConfirm(from *peer, r *reader) {
	serial := r.uint()
	if serial > n.serial || serial < n.firstSerial { // meant for this node's previous process
		return
	}
	from.confirmed = max(from.confirmed, serial)
	for r.more() {
		id, last := r.partition(), GroupMessage{At: max(1, n.host.Now()-r.age()), Tag: r.uint()}
		if last.At > n.lastToGroup[id].At {
			n.lastToGroup[id] = last
		}
	}
	n.setUnmet(from, false)
	n.advanceMoves()
	n.recheck(&from.waiters)
}

func (n *Node) onDeliver(from *peer, r *reader) {
	b := readBatch(kindDeliver, r)
	if r.bad {
		return
	}
	t, now := Ticket{Source: Source{b.origin == n.origin, b.sent, b.routed}, from: from, serial: b.Serial, patient: b.Patient}, n.host.Now()
	messages := b.Messages[:0]
	for i, m := range b.Messages {
		if n.overtaken(from, b.origin, &m, now) {
			t.late = append(t.late, i)
			continue
		}
		messages = append(messages, m)
		n.noteGroupMessage(b.origin, &m, now)
	}
	n.host.Deliver(t, messages)
}

// Delivered answers a call of Host.Deliver, and takes over results.
func (n *Node) Delivered(t Ticket, results []message.Outcome, counts *Counts) {
	for _, i := range t.late {
		results = slices.Insert(results, i, message.Unreachable)
	}
	a := Answer{Serial: t.serial, Results: results, Counts: *counts}
	n.send(t.from, a.Record(), !t.patient)
}

// LastGroupMessages returns the last known broadcast, followed by the last message for each of some groups.
func (n *Node) LastGroupMessages(groups []partition.Name) []GroupMessage {
	all := []GroupMessage{n.lastToGroup[partition.Everyone]}
	for _, name := range groups {
		all = append(all, n.lastToGroup[name.Partition()])
	}
	return all
}
