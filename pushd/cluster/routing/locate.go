package routing

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A node that wants to know whether a user is connected asks the user's owner. The owner says whether it has a
// connection itself, and names the other gateways that have subscribed. Those are asked too, because a gateway stays
// subscribed after its client has left. So logins and logouts cost nothing, and the answer is never out of date.

// Lookup finds out which of some users are connected to any node.
type Lookup struct {
	Users []string
	Names []partition.Name // of each user
	// Done is called when no node is left to ask.
	Done func()

	Online []bool // of each user, so far

	asked  []*peer // once for each open request
	failed []*peer
}

// Unanswered returns the members that may have one of the other users.
func (l *Lookup) Unanswered() (members []string) {
	if !slices.Contains(l.Online, false) {
		return nil
	}
	for _, p := range slices.Concat(l.asked, l.failed) {
		members = append(members, p.Name)
	}
	slices.Sort(members)
	return slices.Compact(members)
}

type locator struct {
	*peers
	owner    *owner
	routes   *routes
	requests *requests

	connected func(user string) bool // to this node
}

// SetConnected lets the node take part in lookups. connected must not use the Node.
func (n *Node) SetConnected(connected func(user string) bool) { n.locator.connected = connected }

// Locate starts a lookup for the users that are not marked as online yet.
func (n *Node) Locate(l *Lookup) {
	var byOwner grouping[int]
	for i, name := range l.Names {
		if !l.Online[i] {
			byOwner.add(n.routes.ownerOf(name.Partition()), i)
		}
	}
	n.locator.askAll(l, &byOwner, true)
}

// LocateEverywhere continues an open lookup without its owners' help, by asking all other members.
func (n *Node) LocateEverywhere(l *Lookup) {
	var all grouping[int]
	for _, p := range n.locator.sorted {
		for i := range l.Names {
			if len(l.asked) > 0 && !l.Online[i] && p != n.locator.self {
				all.add(p, i)
			}
		}
	}
	if len(all.groups) > 0 {
		n.locator.askAll(l, &all, false)
	}
}

// askAll sends each member the users that have some indexes.
func (lc *locator) askAll(l *Lookup, who *grouping[int], asOwner bool) {
	l.asked = append(l.asked, lc.self) // keeps the lookup open
	for _, g := range who.groups {
		l.asked = append(l.asked, g.peer)
		done := func(a *Answer) { lc.answered(l, g, asOwner, a) }
		if g.peer.state.Down() || g.peer.lastRelease {
			done(nil)
			continue
		}
		w := writer{kindLocate}
		w.uint(lc.requests.ask(g.peer, nil, done))
		for _, i := range g.items {
			w.hash(uint64(l.Names[i]))
			w.text(l.Users[i])
		}
		lc.send(g.peer, w, true)
	}
	l.end(lc.self)
}

func (l *Lookup) end(asked *peer) {
	at := slices.Index(l.asked, asked)
	if l.asked = slices.Delete(l.asked, at, at+1); len(l.asked) == 0 {
		l.Done()
	}
}

// answered takes a member's answer, which is nil if it has failed. Without the owner's, all gateways must be asked.
func (lc *locator) answered(l *Lookup, g group[int], asOwner bool, a *Answer) {
	defer l.end(g.peer)
	if a == nil || len(a.Results) != len(g.items) || len(a.payloads) != 1 {
		if !g.peer.state.Left() {
			l.failed = append(l.failed, g.peer)
		}
		a = nil
	}
	var next grouping[int]
	var named *reader
	if a != nil {
		named = newReader(a.payloads[0])
	}
	for k, i := range g.items {
		gateways := lc.sorted
		if a != nil {
			l.Online[i] = l.Online[i] || a.Results[k] == message.Routed
			gateways = lc.readMembers(named)
		}
		for _, p := range gateways {
			if asOwner && !l.Online[i] && p != g.peer && p != lc.self {
				next.add(p, i)
			}
		}
	}
	lc.askAll(l, &next, false)
}

// readMembers leaves out a node that this node does not know.
func (lc *locator) readMembers(r *reader) (members []*peer) {
	for range r.Count() {
		if p := lc.byName[r.Text()]; p != nil {
			members = append(members, p)
		}
	}
	return members
}

func (lc *locator) onLocate(from *peer, r *reader) {
	a, named := Answer{Serial: r.Uint()}, writer{}
	for r.More() {
		name, user := r.name(), r.Text()
		if lc.connected != nil && lc.connected(user) {
			a.Results = append(a.Results, message.Routed)
			named.uint(0)
			continue
		}
		a.Results = append(a.Results, message.Absent)
		gateways := slices.DeleteFunc(lc.owner.receivers(name), func(s slot) bool {
			subscriber := lc.owner.subscriber(name, lc.bySlot[s])
			return subscriber != nil && subscriber.onlyHolds
		})
		named.uint(uint64(len(gateways)))
		for _, s := range gateways {
			named.text(lc.bySlot[s].Name)
		}
	}
	a.payloads = [][]byte{named}
	lc.sendAnswer(from, &a, true)
}
