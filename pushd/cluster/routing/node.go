// Package routing takes a message from the node that accepted it (the entry), through the owner of
// its user or group, to the nodes that have a receiver (the gateways). Every node has all three
// roles, and sends records to itself as to any other node.
//
// The owner orders a name's messages, drops duplicates, and knows the subscribed gateways and the
// members of presence groups. Two rules make this safe without agreement on who the owner is:
//
//   - A gateway follows a partition at one owner, by sending it all its subscriptions there. An owner
//     sends each message to the subscribed gateways, and to all gateways that do not follow the
//     partition at this owner. So any node can act as the owner at any time, at a higher cost.
//   - The entry node keeps a message until the gateways have confirmed it (resend.go). If a gateway
//     cannot be reached, a marker takes the place of the message, and becomes a gap (loss.go). A gateway
//     that may have missed markers sends the gap itself (isolation.go).
//
// Package view decides which nodes are members, and which of them are reachable.
//
// The package is a state machine without goroutines, locks, clocks or I/O, so a simulation can run a
// thousand nodes. A Node is not safe for concurrent use, and its Host must not call it back directly.
//
// # Markers
//
// A marker names a user or group. Markers merge into partitions only when there are too many (markers.go), and are
// kept for five minutes for a dropped node (dropped.go). A gap for all clients covers every earlier marker. After a
// stall or outage, a gateway collects markers until none has come for a second, so that a client gets one gap
// (gaps.go).
//
// # Other mechanisms
//
//   - move.go and order.go move partitions without reordering messages.
//   - sharing.go announces the users who share a connection, so that pipelined messages to other users need not wait.
//   - pace.go collects changes of membership, for up to 1.5 s above ten nodes.
//   - agreement.go and status.go agree on owners while the members' lists differ.
//   - recall.go and repeats.go let a gateway read the others' logs at one point in a name's order.
//   - standby.go, holder.go and held.go arrange a second copy of each log, and pass_on.go empties a node that leaves.
//   - online.go and backup.go generate the fleet-wide online events, and locate.go finds out whether users are connected.
//   - presence.go merges the member lists, of which each gateway keeps a copy (package roster).
package routing

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Link carries records to another node in order. A link that loses records reports Node.Down.
type Link interface {
	// Send does not keep the record. A record that is not urgent may wait for the next frame.
	Send(record []byte, urgent bool) error
	Full() bool
	view.Link
}

// Host is the rest of the process. It must do the work for Deliver, Missed, ReadReplay and the
// callbacks of a Recall in the order of the calls, except as Ticket.Lane allows.
type Host interface {
	Now() time.Duration // monotonic and positive
	Wall() time.Time
	// Stamp returns the current time in a form that other nodes can read; see package transit.
	Stamp() uint64
	Limits() Limits
	// Wake asks for a Tick within a few milliseconds.
	Wake()
	// Deliver gives messages to this node's connections, and leads to a call of Node.Delivered.
	Deliver(t Ticket, messages []Message)
	// Finished reports the outcome of messages that were given to Node.Publish.
	Finished(receipt uint32, messages []Message, results []message.Outcome, counts *Counts)
	// Missed reports that this node's receivers of some names may lack a message. The name 0 stands for
	// all receivers. The function may be called later, from any goroutine.
	Missed(names func(partition.Name) bool)
	// Presence reports changes in the member list of a group that has members on this node.
	Presence(*message.RosterUpdate)
	// Online reports that a user has come online in the fleet, or gone offline. It may be repeated.
	// Of two reports about a user, the later one has the higher order, as far as wall clocks agree.
	Online(user string, online bool, order uint64)
	// ReadReplay answers the query of another gateway's Recall, and leads to a call of Node.ReplayRead.
	ReadReplay(t Ticket, query []byte)
}

// Limits are the settings that can change at any time.
type Limits struct {
	Silence     time.Duration // after which a link is given up
	Window      int           // bytes of one publisher's messages without an outcome
	Buffer      int           // the same for all publishers: the size of the resend buffer
	DedupWindow time.Duration
	DedupIDs    int
	RoomUsers   int // a larger group has no presence
}

// TickEvery is how often Tick must be called.
const TickEvery = view.TickEvery

// Node is the routing state of one process. It passes records, ticks and changes of the members to its parts.
//
// Calls go one way: a part calls only the parts that are listed after it here, and never the Node. If its work
// concerns an earlier part, it returns a result, and the Node acts on that. docs/architecture.md has a picture.
type Node struct {
	locator   locator
	sharing   sharing
	entry     entry
	owner     owner
	backups   backups
	online    onlineUsers
	passing   passing
	standbys  standbys
	holder    holder
	recalls   recalls
	isolation isolation
	losses    losses
	gateway   gateway
	requests  requests
	ids       recentIDs
	routes    routes
	statuses  statuses
	rooms     rooms
	*peers
}

// New returns a node without peers, which reports the events of its links to v. seed must be random: it
// keeps this process's serial numbers apart from those of its predecessor.
func New(name, epoch string, seed uint64, v *view.View, host Host) *Node {
	serial := seed & (1<<27 - 1)
	ps := &peers{host: host, view: v, origin: seed >> 8, serial: serial, firstSerial: serial, byName: map[string]*peer{}}
	n := &Node{peers: ps}
	n.locator = locator{peers: ps, owner: &n.owner, routes: &n.routes, requests: &n.requests}
	n.sharing = sharing{peers: ps, entry: &n.entry, requests: &n.requests, statuses: &n.statuses, all: &partition.Set{}}
	n.entry = entry{peers: ps, isolation: &n.isolation, losses: &n.losses, gateway: &n.gateway, requests: &n.requests, ids: &n.ids,
		routes: &n.routes, statuses: &n.statuses, unanswered: map[uint32]int{}}
	n.owner = owner{peers: ps, losses: &n.losses, gateway: &n.gateway, requests: &n.requests, ids: &n.ids,
		routes: &n.routes, rooms: &n.rooms, steadyFor: v.SteadyFor}
	n.backups = backups{peers: ps, online: &n.online, copies: map[string]*userCopy{}}
	n.online = onlineUsers{peers: ps, gateway: &n.gateway, requests: &n.requests, routes: &n.routes,
		online: map[string]struct{}{}, turns: map[string]*turn{}}
	n.passing = passing{peers: ps, standbys: &n.standbys, requests: &n.requests}
	n.standbys = standbys{peers: ps, routes: &n.routes, statuses: &n.statuses}
	n.holder = holder{peers: ps, offered: map[slot]string{}}
	n.recalls = recalls{peers: ps, isolation: &n.isolation, gateway: &n.gateway, requests: &n.requests, routes: &n.routes,
		active: map[uint64]*Recall{}, uncut: map[partition.Name][]*Recall{}}
	n.isolation = isolation{peers: ps, gateway: &n.gateway, routes: &n.routes}
	n.losses = losses{peers: ps, gateway: &n.gateway, inherited: map[string]peerLosses{}}
	n.gateway = gateway{peers: ps, routes: &n.routes, repeats: repeats{}, local: map[partition.ID]*subscriptions{},
		held: heldNames{byPartition: map[partition.ID][]partition.Name{}}, cuts: map[partition.ID]lastArrival{},
		troubleAt: map[partition.ID]time.Duration{}, detours: map[partition.ID]lastArrival{}}
	n.requests = requests{peers: ps, routes: &n.routes, open: map[uint64]*request{}}
	n.ids = recentIDs{peers: ps, routes: &n.routes, seen: map[uint64]struct{}{}}
	n.routes = routes{peers: ps, statuses: &n.statuses, owners: make([]slot, partition.Count)}
	n.statuses = statuses{peers: ps}
	n.rooms = rooms{peers: ps, dirty: map[*room]bool{}}
	n.self = n.addPeer(Member{Name: name, Epoch: epoch}, &view.Member{})
	n.self.greeted, n.self.owning, n.self.owned = true, true, partition.Count
	n.membersChanged()
	return n
}

// Receive handles a record from another node, and keeps it.
func (n *Node) Receive(from string, record Record) error {
	p := n.byName[from]
	if p == nil || record.kind == 0 || p.tooOld != nil && record.kind != kindHello {
		return nil
	}
	err := n.handle(p, record)
	return cmp.Or(p.tooOld, err)
}

// Flush does the work that earlier calls have collected. Call it after each series of calls.
func (n *Node) Flush() {
	for {
		n.entry.release()
		n.gateway.sendSubscriptions()
		n.sharing.advance()
		if len(n.loopback) == 0 {
			return
		}
		n.handleOwnRecords()
	}
}

func (n *Node) handleOwnRecords() {
	for len(n.loopback) > 0 {
		records := n.loopback
		n.loopback = nil
		for _, record := range records {
			_ = n.handle(n.self, record) // this node wrote it
		}
	}
}
