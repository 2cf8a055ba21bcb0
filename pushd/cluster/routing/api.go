package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Publish routes messages, and returns how many of them, from the first, it has taken. It stops when
// the resend buffer or the link to an owner is full, or when too many of the publisher's messages have
// no outcome yet. That passes the pressure of a slow gateway on to the publishers who send to it.
func (n *Node) Publish(from Publisher, messages []Message) (taken int) {
	if from.Shared != nil && from.Shared != n.Shared() {
		if n.entry.unanswered[from.Receipt] > 0 {
			return 0
		}
		messages = messages[:min(1, len(messages))]
	}
	return n.entry.publish(from, messages)
}

// Idle reports whether all published messages have an outcome.
func (n *Node) Idle() bool { return n.entry.idle() }

// Attend says that a user has their first connection to a room on this node, has new info, or has no
// connection any more.
func (n *Node) Attend(group, user, info string, present bool) {
	n.gateway.attend(group, user, info, present)
}

// Known says that this node's clients have already been told of a user in a room.
func (n *Node) Known(group, user, info string) { n.gateway.known(group, user, info) }

// Subscribe asks for the messages of a user or group.
func (n *Node) Subscribe(name partition.Name) { n.gateway.subscribe(name) }

// Hold is Subscribe for a name that has a log but no receiver; see heldNames. Each of the two undoes the other.
func (n *Node) Hold(name partition.Name) { n.gateway.hold(name) }

// Unsubscribe undoes Subscribe or Hold.
func (n *Node) Unsubscribe(name partition.Name) { n.gateway.unsubscribe(name) }

// Await calls done when all further messages to the subscribed names will come to this node, or with
// false when an owner takes too long. If that is so already, it returns false and does not call done.
func (n *Node) Await(names []partition.Name, done func(confirmed bool)) (waits bool) {
	return n.gateway.await(names, done)
}

// Share says that users of some common partitions may share a connection to this node with another user.
func (n *Node) Share(ids []partition.ID) { n.sharing.share(ids) }

// ShortWindow returns the age at which a message ID was last forgotten early, or 0 if none was during the last window.
func (n *Node) ShortWindow() time.Duration { return n.ids.shortWindow(n.ids.host.Now()) }

// AwaitShared is like Await. It waits until all entry nodes keep the order of the messages to these partitions.
func (n *Node) AwaitShared(done func(confirmed bool)) (waits bool) { return n.sharing.await(done) }

// Shared returns the partitions that any gateway has passed to Share, or nil if they are not known. The set never
// changes; a later call returns another one.
func (n *Node) Shared() *partition.Set { return n.sharing.partitions() }

// CheckOwner sends a member the record that a login waits for, and reports whether the member has confirmed that of
// the previous call. The record has no names, because a new name would widen the gaps of its partition.
// A member that is down passes.
func (n *Node) CheckOwner(member string) (confirmed bool) { return n.gateway.checkOwner(member) }

// Delivered answers a call of Host.Deliver, and takes over the slices. each is nil unless the ticket is itemized.
func (n *Node) Delivered(t Ticket, results []message.Outcome, counts *Counts, each []Counts) {
	n.gateway.delivered(t, results, counts, each)
}

// SteadyFor returns the time since this node last had to repeat a subscription, to a new owner or over a new link.
func (n *Node) SteadyFor(name partition.Name) time.Duration { return n.gateway.steadyFor(name) }

// SetRegions names this node's region, and all regions that have partitions, by number. The list only grows.
// The members of a region own its partitions. While none of them can, any member does.
func (n *Node) SetRegions(own string, regions []string) {
	added := n.routes.setRegions(own, regions)
	if len(added) > 0 && n.routes.hasStarted() {
		n.gateway.follow(n.self, added)
	}
	n.reroute()
}

// Homes returns a function that names the node which owns a user or group when all members work.
// The function keeps the current list of members, and is safe for concurrent use.
func (n *Node) Homes() func(partition.Name) string { return n.routes.homes() }

// Agreed reports whether all reachable members have the same member list as this node.
func (n *Node) Agreed() bool { return n.statuses.agreed() }

// Recall starts a recall.
func (n *Node) Recall(c *Recall) { n.recalls.add(c) }

// ReplayRead answers a call of Host.ReadReplay. buffer is nil if this node has no log.
func (n *Node) ReplayRead(t Ticket, buffer []byte) { n.recalls.replayRead(t, buffer) }

// SetOnline says that a user has their first connection to this node, or has none any more. It
// leads to Host.Online if that is news for the fleet.
func (n *Node) SetOnline(user string, online bool) { n.online.setOnline(user, online) }

// BackUp sends the online users to the node that reports them as offline if this node crashes. done returns true once
// that node has them, or cannot get them now.
func (n *Node) BackUp() (done func() bool) { return n.backups.backUp() }

// KnownOnline is SetOnline for a user who has been reported already.
func (n *Node) KnownOnline(user string) { n.online.knownOnline(user) }

// SetHolding makes the node a standby for others, and gives its own logs one.
func (n *Node) SetHolding(host HoldingHost) { n.gateway.held.host, n.holder.logs = host, host }

// Offer passes an offer to the standby of its name.
func (n *Node) Offer(o Offer) { n.standbys.offer(o) }

// SendOffers sends the offers that would otherwise wait for the next Tick.
func (n *Node) SendOffers() { n.standbys.sendAllOffers() }

// TrustsHeld is false while this node cannot show that it has had all messages for the names of Hold.
func (n *Node) TrustsHeld() bool {
	return !n.isolation.awaitsMarkers() && !n.isolation.knowsOfStrangers()
}

// LiveGateways returns the numbers that HoldingHost has for the reachable members.
func (n *Node) LiveGateways() (gateways []int) {
	for _, s := range n.live.appendExcept(nil, nil) {
		gateways = append(gateways, int(s))
	}
	return gateways
}

// PassOn prepares for the end of this process; see pass_on.go. Call done repeatedly, until it returns true.
func (n *Node) PassOn(orphans []Offer) (done func() bool) { return n.passing.begin(orphans) }

// HasLastRelease reports whether a member runs the release build.Oldest, or did when it was last heard.
func (n *Node) HasLastRelease() bool {
	return slices.ContainsFunc(n.sorted, func(p *peer) bool { return p.lastRelease })
}

// OffersDue returns the names for which Offer must be called again, or nil.
func (n *Node) OffersDue() func(partition.Name) bool { return n.standbys.takeDue() }

// StandbyOf returns the member to which Offer goes, or "".
func (n *Node) StandbyOf(name partition.Name) string {
	if p := n.standbys.of(name); p != nil {
		return p.Name
	}
	return ""
}
