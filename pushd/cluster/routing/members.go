package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// Member is another node of the fleet.
type Member struct {
	Name   string
	Epoch  string // differs after a restart, but not after a live upgrade
	Region string // see SetRegions
	Link   Link
}

// peer is a member, or this node.
type peer struct {
	Member
	slot slot
	hash uint32 // of the name

	down    bool // the link has failed, or the member is gone
	legacy  bool // it runs release 0.2.0: it owns and follows nothing
	unmet   bool // it may still rely on the subscriptions of this node's previous process
	owning  bool // it accepts partitions
	follows bool // it has followed a partition here
	left    bool // it has stopped, and has no receivers any more

	failedAt  time.Duration // since when records to it may be lost; 0 if none are
	suspected bool          // the other members have been asked to probe it
	cutOffAt  time.Duration // see reportCutOff

	helloSent, helloReceived uint64 // serials of the last hello records

	digest   uint32        // of its member list
	members  []uint32      // its member list, sorted; known only while the digests differ
	differs  time.Duration // since when they do
	listSent bool

	owned     int    // partitions that this node routes to it
	followed  uint64 // serial of the last follow record to it
	confirmed uint64 // highest serial that it has confirmed
	subscribe writer // names that are not sent yet
	waiters   []*waiter
}

// membership is the members and their state.
type membership struct {
	byName    map[string]*peer
	bySlot    []*peer // nil: free
	sorted    []*peer // by name, with this node; the table refers to this order
	gateways  set     // members that may have receivers
	live      set     // of these, the members that are expected to follow
	digest    uint32
	old       set // reachable members of release 0.2.0
	unmet     int
	table     partition.Table
	regions   []string
	residents residents
	watched   []*peer
	watchedAt time.Duration
	probedAt  time.Duration
	probes    int
}

// Each node probes the next few members by name, so the idle cost does not depend on the size of
// the fleet. When such a member is late, all other nodes are asked to probe it as well. Each node
// also probes the other members in turn, to find a broken link that is not in use.
const (
	watchedMembers = 2
	probeEvery     = 500 * time.Millisecond
	sweepEvery     = 4 // rounds of probes
	suspectAfter   = 700 * time.Millisecond
	compareAfter   = time.Second // member lists differ briefly after each change
)

const (
	flagOwning = 1 << iota
	flagLeft
)

func (n *Node) initMembership(name, epoch string) {
	n.byName = map[string]*peer{}
	n.self = n.addPeer(Member{Name: name, Epoch: epoch})
	n.self.owning, n.self.owned = true, partition.Count
	n.owners = make([]slot, partition.Count)
	n.membersChanged()
}

// SetMembers replaces the list of the other nodes. A member with a new Link starts afresh.
func (n *Node) SetMembers(members []Member) {
	first, changed := len(n.byName) == 1, false
	stays := map[*peer]bool{n.self: true}
	for _, m := range members {
		if p := n.byName[m.Name]; p != nil && p != n.self && p.Link == m.Link {
			p.Region, changed = m.Region, changed || p.Region != m.Region
			if stays[p] = true; p.Epoch != m.Epoch { // its previous connections are gone
				p.Epoch, p.failedAt = m.Epoch, 0
			}
		}
	}
	gone := slices.DeleteFunc(slices.Clone(n.sorted), func(p *peer) bool { return stays[p] })
	for _, p := range gone {
		n.removePeer(p)
	}
	for _, m := range members {
		if n.byName[m.Name] == nil {
			p := n.addPeer(m)
			p.failedAt, changed = n.recallAbsence(m), true
			if n.setUnmet(p, first); first && p.failedAt != 0 { // a node without peers delivers without this package
				n.servedAt[partition.Everyone] = n.host.Now()
			}
		}
	}
	if !changed && len(gone) == 0 {
		return
	}
	n.membersChanged()
	n.reroute()
	for _, p := range gone { // only now does no partition refer to the slot
		n.bySlot[p.slot] = nil
		n.fail(p)
	}
	n.statusDue = true
	n.sendDueStatus()
	n.reportUnsent()
}

func (n *Node) addPeer(m Member) *peer {
	at := slices.Index(n.bySlot, nil)
	if at < 0 {
		at, n.bySlot = len(n.bySlot), append(n.bySlot, nil)
	}
	p := &peer{Member: m, slot: slot(at), hash: uint32(partition.NameOf(false, []byte(m.Name)))}
	n.bySlot[at], n.byName[m.Name] = p, p
	n.classify(p)
	return p
}

func (n *Node) removePeer(p *peer) {
	n.markDown(p, n.host.Now()-p.Link.Waiting())
	n.rememberAbsence(p)
	p.left = true
	n.classify(p)
	n.forgetGateway(p)
	delete(n.byName, p.Name)
}

func (n *Node) membersChanged() {
	names := slices.Sorted(maps.Keys(n.byName))
	n.sorted, n.digest, n.watched = make([]*peer, len(names)), 0, nil
	for i, name := range names {
		p := n.byName[name]
		n.sorted[i], p.listSent = p, false
		n.digest += p.hash
	}
	at := slices.Index(n.sorted, n.self)
	for i := 1; i <= watchedMembers && i < len(names); i++ {
		n.watched = append(n.watched, n.sorted[(at+i)%len(names)])
	}
	n.table, n.listAt = partition.Assign(names), n.host.Now()
	n.findResidents()
	n.markStale()
}

// classify brings the sets up to date after a change of a member's state.
func (n *Node) classify(p *peer) {
	n.gateways.put(p.slot, !p.left)
	n.live.put(p.slot, !p.left && !p.down && !p.legacy)
	n.old.put(p.slot, p.legacy && !p.down)
	n.markStale()
	n.host.Wake()
}

// mixed reports whether some messages bypass the owners, because their entry node runs release 0.2.0.
func (n *Node) mixed() bool { return n.old.intersects(n.gateways) }

func (n *Node) setUnmet(p *peer, unmet bool) {
	if p.unmet == unmet {
		return
	}
	if p.unmet = unmet; unmet {
		n.unmet++
	} else if n.unmet--; n.unmet == 0 {
		n.host.Wake()
		n.recheck(&n.meeting)
	}
}

// Up reports that the link to a member works: for the first time, after Down, or with the member's
// successor process. legacy is set for release 0.2.0.
func (n *Node) Up(name string, legacy bool) {
	p := n.byName[name]
	if p == nil {
		return
	}
	if legacy && p.digest != 0 { // after a downgrade, it skips the requests that were waiting for it
		n.Down(name, 0)
		n.forgetGateway(p)
		p.owning, p.left, p.digest = false, false, 0
	}
	p.down, p.legacy = false, legacy
	n.classify(p)
	if legacy {
		p.failedAt = 0
		n.setUnmet(p, false)
		return
	}
	failedAt := p.failedAt
	p.failedAt = 0
	n.greet(p, failedAt)
	if failedAt != 0 {
		n.reportServed(p, p.Epoch, failedAt)
	}
}

// Down reports that records to a member may be lost, starting with those sent age ago.
func (n *Node) Down(name string, age time.Duration) {
	if p := n.byName[name]; p != nil {
		n.markDown(p, n.host.Now()-age)
		n.reportCutOff(p, n.host.Now())
		n.leaveRooms(p)
		n.reroute()
		n.fail(p)
	}
}

func (n *Node) markDown(p *peer, failedAt time.Duration) {
	if p.failedAt == 0 {
		p.failedAt = max(1, failedAt)
	}
	p.down = true
	n.classify(p)
}

// fail ends all waiting for a member that is down.
func (n *Node) fail(p *peer) {
	n.failRequests(func(r *request) bool { return r.to == p })
	n.advanceMoves()
	n.setUnmet(p, false)
	n.recheck(&p.waiters)
}

// greet starts over with a member: it forgets what this node has told it, and is told again.
func (n *Node) greet(p *peer, failedAt time.Duration) {
	n.sendSubscriptions()
	w := writer{kindHello}
	p.helloSent, p.cutOffAt = n.nextSerial(), 0
	w.uint(p.helloSent)
	w.bool(failedAt != 0)
	w.age(n.host.Now() - failedAt)
	w.text(p.Epoch)
	n.send(p, w, true)
	n.send(p, n.status(false), true)
	if p.listSent = false; p == n.backup {
		n.backup, n.unbacked = nil, nil
	}
	n.follow(p, n.ownedBy(p))
}

func (n *Node) onHello(from *peer, r *reader) {
	serial, failed, age, epoch := r.uint(), r.bool(), r.age(), r.text()
	n.forgetGateway(from)
	n.orphan(from.Name)
	from.left, from.helloReceived = false, serial
	n.classify(from)
	n.confirm(from, serial, nil)
	if !failed || epoch != n.self.Epoch {
		return
	}
	// Answers, confirmations and subscriptions from the member may be lost.
	n.failRequests(func(r *request) bool { return r.to == from })
	n.greet(from, 0)
	n.reportServed(from, "", n.host.Now()-age)
}

// SetOwning says whether this node accepts partitions. A node gives them away before it stops or is upgraded.
func (n *Node) SetOwning(owning bool) {
	n.self.owning = owning
	n.markStale()
	n.sendStatus()
	n.reroute()
}

// Leave tells the members that this node has no receivers any more. It reports the messages without
// an outcome as lost, because it could not do that later.
func (n *Node) Leave() {
	n.failRequests(func(*request) bool { return true })
	n.tellWitnesses(true)
	n.self.left = true
	n.sendStatus()
}

func (n *Node) status(withMembers bool) []byte {
	w, flags := writer{kindStatus}, uint64(0)
	if n.self.owning {
		flags |= flagOwning
	}
	if n.self.left {
		flags |= flagLeft
	}
	w.uint(flags)
	w.uint(uint64(n.digest))
	if withMembers {
		for _, p := range n.sorted {
			w.uint(uint64(p.hash))
		}
	}
	return w
}

func (n *Node) sendStatus() {
	n.statusDue, n.statusAt = false, n.host.Now()
	n.sendToOthers(n.status(false))
}

func (n *Node) sendToOthers(record []byte) {
	for _, p := range n.sorted {
		if p != n.self && !p.legacy {
			n.send(p, record, true)
		}
	}
}

func (n *Node) onStatus(from *peer, r *reader) {
	flags, digest := r.uint(), uint32(r.uint())
	var members []uint32
	for r.more() {
		members = append(members, uint32(r.uint()))
	}
	slices.Sort(members)
	owning, left := flags&flagOwning != 0, flags&flagLeft != 0
	changed := owning != from.owning || left != from.left || members != nil || from.members != nil
	if members != nil || digest != from.digest {
		from.members = members
	}
	if from.owning, from.left, from.digest = owning, left, digest; left {
		n.forgetGateway(from)
	}
	if changed {
		n.classify(from)
	}
}

// eligible reports whether partitions can be routed to a member. A member that has lost its keepers
// may not know a newer node, and would leave out that node's receivers.
func (n *Node) eligible(p *peer) bool {
	if !p.owning || !n.live.has(p.slot) {
		return false
	}
	return p.members == nil || p.digest == n.digest || !slices.ContainsFunc(n.sorted, func(other *peer) bool {
		_, known := slices.BinarySearch(p.members, other.hash)
		return !known && !other.down && !other.left
	})
}

// Standing reports whether a member accepts partitions, and whether it has stopped.
func (n *Node) Standing(name string) (owning, left bool) {
	p := n.byName[name]
	return p != nil && p.owning, p != nil && p.left
}

// Agreed reports whether all reachable members have the same member list as this node.
func (n *Node) Agreed() bool {
	return !slices.ContainsFunc(n.sorted, func(p *peer) bool { return p != n.self && n.live.has(p.slot) && p.digest != n.digest })
}

func (n *Node) watchPeers(now time.Duration) {
	probe := now-n.probedAt >= probeEvery-TickEvery/2
	if probe {
		n.probedAt, n.probes = now, n.probes+1
		if p := n.sorted[(int(n.self.hash>>1)+n.probes/sweepEvery)%len(n.sorted)]; n.probes%sweepEvery == 0 && p != n.self {
			p.Link.Probe()
		}
	}
	// A node whose own tick is late cannot tell whether a member is. A member that has never sent
	// its status is awaited by all nodes anyway.
	punctual := now-n.watchedAt < suspectAfter
	n.watchedAt = now
	for _, p := range n.watched {
		late := (punctual || p.suspected) && p.digest != 0 && !p.down && !p.left && p.Link.Waiting() >= max(suspectAfter, n.host.Limits().Silence/5)
		if late && !p.suspected {
			w := writer{kindSuspect}
			w.text(p.Name)
			n.sendToOthers(w)
		}
		if p.suspected = late; probe {
			p.Link.Probe()
		}
	}
	for _, p := range n.sorted {
		n.reportCutOff(p, now)
		switch {
		case p.digest == n.digest || p.digest == 0 || p.down:
			p.differs = 0
		case p.differs == 0:
			p.differs = now
		case now-p.differs >= compareAfter && !p.listSent && n.statusesAreIn(now):
			n.send(p, n.status(true), true)
			p.listSent = true
		}
	}
}

func (n *Node) onSuspect(r *reader) {
	if p := n.byName[r.text()]; p != nil && p != n.self {
		p.Link.Probe()
	}
}
