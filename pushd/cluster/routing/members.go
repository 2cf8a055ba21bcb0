package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// ExpectMembers says whether there are other nodes that SetMembers has yet to name. That lasts a moment
// after a restart, while the links are reopened, or as long as the node cannot join.
func (n *Node) ExpectMembers(expect bool) {
	n.expected = expect
	n.updateExpecting()
	if !expect && len(n.byName) == 1 {
		n.losses.noteAlone()
		n.gateway.allMet()
	}
}

func (n *Node) updateExpecting() {
	before := n.expecting
	n.expecting = n.expected && len(n.byName) == 1
	if n.expecting && !before && n.gateway.serving() { // a starting node has waited before it accepted clients
		n.expectedBy = n.host.Now() + 2*n.host.Limits().Silence
	}
}

// SetMembers replaces the list of the other nodes. A member with a new Link starts afresh.
func (n *Node) SetMembers(members []Member) {
	n.isolation.noticeAbsence()
	first, changed, added := len(n.byName) == 1, false, 0
	stays := map[*peer]bool{n.self: true}
	for _, m := range members {
		if p := n.byName[m.Name]; p != nil && p != n.self && p.Link == m.Link {
			p.Region, changed = m.Region, changed || p.Region != m.Region
			stays[p] = true
			if !p.greeted {
				n.setEpoch(p, m.Epoch)
			}
		} else if p != nil && p != n.self { // it has another address
			n.losses.keepForNextLink(p)
		}
	}
	if len(members) == 0 && !first { // the links are closing, so this node alone cannot complete a message
		n.abandonAll()
		for _, p := range n.sorted {
			n.losses.keepForNextLink(p)
		}
	}
	gone := slices.DeleteFunc(slices.Clone(n.sorted), func(p *peer) bool { return stays[p] })
	for _, p := range gone {
		n.removePeer(p)
	}
	for _, m := range members {
		if n.byName[m.Name] == nil {
			p := n.addPeer(m, n.view.Add(m.Name, m.Link))
			n.setUnmet(p, first)
			n.isolation.noteNew(p)
			n.losses.admit(p)
			added++
		}
	}
	if !changed && added+len(gone) == 0 {
		return
	}
	if first {
		n.entry.holdUntilMet()
		n.statuses.noteOwnJoin()
	} else if added == 1 && len(gone) == 0 {
		n.statuses.awaitAgreement()
	}
	n.updateExpecting()
	n.membersChanged()
	n.reroute()
	for _, p := range gone { // only now does no partition refer to the slot
		n.bySlot[p.slot] = nil
		n.fail(p)
	}
	n.ExpectMembers(n.expected)
	n.statuses.sendDue(n.host.Now())
	if len(members) > 0 {
		n.losses.endAdmissions()
	}
}

func (n *Node) setEpoch(p *peer, epoch string) {
	if p.Epoch != epoch {
		p.Epoch = epoch
		n.isolation.noteEpoch(p)
	}
}

func (n *Node) addPeer(m Member, state *view.Member) *peer {
	at := slices.Index(n.bySlot, nil)
	if at < 0 {
		at, n.bySlot = len(n.bySlot), append(n.bySlot, nil)
	}
	p := &peer{Member: m, state: state, slot: slot(at), hash: uint32(partition.NameOf(false, []byte(m.Name)))}
	n.bySlot[at], n.byName[m.Name] = p, p
	n.classify(p)
	return p
}

func (n *Node) removePeer(p *peer) {
	n.losses.noteDropped(p)
	n.isolation.noteDropped(p)
	n.view.Remove(p.state)
	n.classify(p)
	n.owner.forgetGateway(p)
	delete(n.byName, p.Name)
}

func (n *Node) membersChanged() {
	names := slices.Sorted(maps.Keys(n.byName))
	n.sorted, n.listAt = make([]*peer, len(names)), n.host.Now()
	for i, name := range names {
		n.sorted[i] = n.byName[name]
	}
	n.statuses.listChanged()
	n.routes.assign(names)
}

// classify brings the sets up to date after a change of a member's state.
func (n *Node) classify(p *peer) {
	n.gateways.put(p.slot, !p.state.Left())
	n.live.put(p.slot, !p.state.Left() && !p.state.Down())
	n.revision++
	n.routes.markStale()
	n.host.Wake()
}

func (n *Node) setUnmet(p *peer, unmet bool) {
	if p.unmet == unmet {
		return
	}
	p.unmet = unmet
	if unmet {
		n.unmet++
		return
	}
	n.unmet--
	if n.unmet == 0 {
		n.gateway.beginServing(n.host.Now())
		n.host.Wake()
		n.gateway.allMet()
	}
}

// Up reports that the link to a member works: for the first time, after Down, or with the member's
// successor process.
func (n *Node) Up(name string) {
	p := n.byName[name]
	if p == nil {
		return
	}
	if !p.state.Down() && p.helloSent != 0 {
		p.upgradedAt = n.host.Now()
	}
	if p.state.Down() && p.bouncedAt != 0 { // the entry nodes send their markers now
		p.bouncedAt = n.host.Now()
	}
	n.view.LinkUp(p.state)
	n.classify(p)
	n.greet(p)
	n.losses.sendMarkers(p)
}

// Down reports that records to a member may be lost, starting with those sent age ago.
func (n *Node) Down(name string, age time.Duration) {
	if p := n.byName[name]; p != nil {
		n.view.LinkDown(p.state)
		p.noteOutage(outage{max(1, n.host.Now()-age), n.host.Now()})
		n.classify(p)
		n.isolation.noteDown(p)
		n.owner.leaveRooms(p)
		n.reroute()
		n.fail(p)
	}
}

// fail ends all waiting for a member that is down.
func (n *Node) fail(p *peer) {
	n.failRequests(func(r *request) bool { return r.to == p })
	n.advanceMoves()
	n.setUnmet(p, false)
	n.gateway.recheck(&p.waiters)
}

// SetOwning says whether this node accepts partitions. A node gives them away before it stops or is upgraded.
func (n *Node) SetOwning(owning bool) {
	n.self.owning = owning
	n.gateway.sendGaps()
	n.routes.markStale()
	n.statuses.broadcast()
	n.reroute()
}

// Leave tells the members that this node has no receivers any more. It reports the messages without
// an outcome as lost, because it could not do that later.
func (n *Node) Leave() {
	n.abandonAll()
	n.advanceMoves()
	n.view.SetLeft(n.self.state, true)
	n.statuses.broadcast()
}

// abandonAll gives up the messages that still depend on another node.
func (n *Node) abandonAll() {
	remote := func(q *request) bool { return q.to != n.self }
	n.endRequests(remote)
	n.handleOwnRecords() // bounces
	n.endRequests(remote)
	n.entry.abandonHeld()
}

func (n *Node) onStatus(from *peer, r *reader) {
	changed := n.statuses.read(from, r)
	if from.state.Left() {
		n.owner.forgetGateway(from)
	}
	if changed {
		n.classify(from)
	}
}
