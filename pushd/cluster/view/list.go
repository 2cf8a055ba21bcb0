package view

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// A node belongs to the fleet while the keepers list it or while it responds. So without keepers no node
// is dropped, and a node that has only lost the keepers keeps getting messages.

// DroppedMax is how long a dropped node is remembered.
const DroppedMax = time.Hour

// heardGrace covers the interval at which third nodes pass on signs of a node.
const heardGrace = 3 * time.Second

// listenWithin is how long a restarted node keeps the address of its previous run.
const listenWithin = 3 * time.Second

type node struct {
	keeperapi.Peer
	listed    bool
	running   bool          // this process has seen it run, and has not seen it stop gracefully
	refused   bool          // its host has refused the latest connection
	heardAt   time.Duration // through a third node
	droppedAt time.Duration // 0 while it belongs to the fleet

	restartedAt time.Duration // 0 unless Address is from its previous run
}

func (n *node) mayHaveClients() bool { return n.running && !n.refused && n.Address != "" }

// keepers is this node's standing with the keepers.
type keepers struct {
	connected bool
	lostAt    time.Duration  // the first loss of the session since the last list; 0 if there was none
	listed    bool           // this process has had a list
	returned  keeperapi.Time // see keeperapi.Peer
	lastStart keeperapi.Time // see keeperapi.Peers
}

// Dropped is a node that was dropped from the fleet, but may still have clients.
type Dropped struct {
	keeperapi.Peer
	Age time.Duration
}

// Restore replaces the nodes with the results of Nodes and Dropped in an earlier process.
func (v *View) Restore(nodes []keeperapi.Peer, dropped []Dropped) {
	clear(v.nodes)
	v.earlierDrops = map[string]time.Duration{}
	for _, d := range dropped {
		if d.Age < DroppedMax {
			v.nodes[d.ID] = &node{Peer: d.Peer, running: true, droppedAt: v.c.Now() - max(0, d.Age)}
			v.earlierDrops[d.ID] = v.c.Now()
		}
	}
	for _, p := range nodes {
		v.nodes[p.ID] = &node{Peer: p, listed: true}
	}
}

// TakeEarlierDrop returns until when an earlier process may have published without a node that it had dropped, or 0.
// It reports each node once.
func (v *View) TakeEarlierDrop(name string) (until time.Duration) {
	until = v.earlierDrops[name]
	delete(v.earlierDrops, name)
	return until
}

// SetSuccessor says that this process continues a node after a live upgrade. It then drops no node before
// it has tried the link, because the previous process may have reached that node.
func (v *View) SetSuccessor() { v.successor = true }

// SetList takes a list from the keepers.
func (v *View) SetList(list keeperapi.Peers) {
	for _, name := range list.Removed {
		delete(v.nodes, name)
	}
	for _, n := range v.nodes {
		n.listed = n.listed && list.Partial
		n.Key = "" // the keepers vouch only for the nodes in this list
	}
	for _, p := range list.List {
		if p.ID == v.c.Self {
			v.noteOwnEntry(p.Returned, list.LastStart)
			continue
		}
		v.noteListed(p)
	}
	v.Sweep()
}

// noteListed keeps a node's address while its new process has none, because that process nearly always
// listens at the same address. Closing the link meanwhile would fail messages and cause gaps.
func (v *View) noteListed(p keeperapi.Peer) {
	old := cmp.Or(v.nodes[p.ID], &node{})
	n := old
	if old.Epoch != p.Epoch || old.droppedAt != 0 {
		n = &node{}
	}
	switch {
	case p.Address != "":
		n.restartedAt = 0
	case old.Epoch == p.Epoch: // a new leader does not know the address from before a live upgrade
		p.Address = old.Address
	case old.droppedAt == 0:
		p.Address, n.restartedAt = old.Address, v.c.Now()
	}
	p.Returned = 0
	n.Peer, n.listed, n.running = p, true, true
	v.nodes[p.ID] = n
}

// noteOwnEntry learns whether the keepers had dropped this node. If the first list comes promptly, that
// was before the start of this process.
func (v *View) noteOwnEntry(returned, lastStart keeperapi.Time) {
	k := &v.keepers
	justStarted := !k.listed && (k.lostAt == 0 || v.c.Now()-k.lostAt < v.c.Silence())
	if returned != 0 && returned != k.returned && !justStarted {
		v.noteAbsence(k.lostAt)
		if lastStart != 0 && lastStart != k.lastStart {
			v.standing.missedStart = true
		}
	}
	*k = keepers{connected: true, listed: true, returned: returned, lastStart: lastStart}
}

// SetKeepers says whether this node has a session with the keepers.
func (v *View) SetKeepers(connected bool) {
	v.keepers.connected = connected
	if !connected && v.keepers.lostAt == 0 {
		v.keepers.lostAt = v.c.Now()
	}
}

// HasKeepers reports whether this node has a session with the keepers, so that no node drops it.
func (v *View) HasKeepers() bool { return v.keepers.connected }

// Heard reports that a third node has passed on a sign of a node.
func (v *View) Heard(name string) {
	if n := v.nodes[name]; n != nil {
		n.heardAt, n.running, n.refused = v.c.Now(), true, false
	}
}

// SetRefused reports the result of a connection attempt to a node of Silent. A refusal is evidence that
// the node is not running. A firewall can refuse connections too, so no gap depends on this evidence.
func (v *View) SetRefused(name string, refused bool) {
	if n := v.nodes[name]; n != nil {
		n.refused = refused && !v.Reaches(name)
	}
}

// Sweep drops the unlisted nodes that are silent, and takes back those that respond. Call it about once a second.
func (v *View) Sweep() {
	now := v.c.Now()
	for name, n := range v.nodes {
		if n.restartedAt != 0 && now-n.restartedAt >= listenWithin {
			n.Address, n.restartedAt = "", 0
		}
		switch {
		case n.droppedAt != 0 && now-n.droppedAt > DroppedMax:
			delete(v.nodes, name)
		case n.listed || v.Reaches(name) || n.heardAt != 0 && now-n.heardAt < v.c.Silence()+heardGrace:
			n.droppedAt = 0
		case n.droppedAt == 0 && !v.awaitsLink(name):
			n.droppedAt, n.running = now, n.running && !v.Left(name)
		}
	}
}

func (v *View) awaitsLink(name string) bool {
	m := v.member(name)
	return v.successor && m != nil && m.state == joining
}

func (v *View) collect(match func(*node) bool) []keeperapi.Peer {
	list := []keeperapi.Peer{}
	for _, n := range v.nodes {
		if match(n) {
			list = append(list, n.Peer)
		}
	}
	slices.SortFunc(list, func(a, b keeperapi.Peer) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// Nodes returns the other nodes of the fleet, sorted by name.
func (v *View) Nodes() []keeperapi.Peer {
	return v.collect(func(n *node) bool { return n.droppedAt == 0 })
}

// Unlisted reports whether a node is known, but missing from the keepers' list.
func (v *View) Unlisted(name string) bool {
	n := v.nodes[name]
	return n != nil && !n.listed
}

// Dropped returns the dropped nodes that may still have clients, sorted by name.
func (v *View) Dropped() (all []Dropped) {
	for _, p := range v.collect(func(n *node) bool { return n.droppedAt != 0 && n.mayHaveClients() }) {
		all = append(all, Dropped{p, v.c.Now() - v.nodes[p.ID].droppedAt})
	}
	return all
}

// Silent returns the nodes for which SetRefused would be news.
func (v *View) Silent() []keeperapi.Peer {
	return v.collect(func(n *node) bool {
		if n.droppedAt != 0 {
			return n.mayHaveClients()
		}
		m := v.member(n.ID)
		return m != nil && m.Down() && !m.left
	})
}
