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
//   - If a request fails, the gateways that may lack a message are told its partition, and their
//     clients get a gap.
//
// The package is a state machine without goroutines, locks, clocks or I/O, so a simulation can run a
// thousand nodes. A Node is not safe for concurrent use, and its Host must not call it back directly.
package routing

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Link carries records to another node in order. A link that loses records reports Node.Down.
type Link interface {
	// Send does not keep the record. A record that is not urgent may wait for the next frame.
	Send(record []byte, urgent bool)
	Full() bool
	// Probe makes the link check that the other node responds.
	Probe()
	// Waiting returns how long the link has been waiting for a response.
	Waiting() time.Duration
}

// Host is the rest of the process. It must do the work for Deliver, Missed, ReadReplay and the
// callbacks of a Recall in the order of the calls.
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
	Finished(receipt uint32, results []message.Outcome, counts *Counts)
	// Missed reports that this node's receivers in some partitions may lack a message.
	Missed(partitions []partition.ID)
	// Presence reports changes in the member list of a group that has members on this node.
	Presence(*message.RosterUpdate)
	// Online reports that a user has come online in the fleet, or gone offline. It may be repeated.
	// Of two reports about a user, the later one has the higher order, as far as wall clocks agree.
	Online(user string, online bool, order uint64)
	// ReadReplay copies a user's replay buffer for another gateway, and leads to a call of Node.ReplayRead.
	ReadReplay(t Ticket, query []byte)
}

// Limits are the settings that can change at any time.
type Limits struct {
	Silence     time.Duration // after which a link is given up
	Window      int           // bytes of one publisher's messages without an outcome
	DedupWindow time.Duration
	DedupIDs    int
	RoomUsers   int // a larger group has no presence
}

// TickEvery is how often Tick must be called.
const TickEvery = 250 * time.Millisecond

// Node is the routing state of one process.
type Node struct {
	host        Host
	self        *peer
	origin      uint64
	serial      uint64 // of the last request or confirmed record
	firstSerial uint64
	inbox       [][]byte // records from this node to itself

	membership
	pacing
	requests
	entry
	owner
	gateway
	losses
	early
	recalls
	onlineUsers
	backups
}

// New returns a node without peers. seed must be random: it keeps this process's serial numbers
// apart from those of its predecessor.
func New(name, epoch string, seed uint64, host Host) *Node {
	n := &Node{host: host, origin: seed >> 36, serial: seed & (1<<27 - 1)}
	n.firstSerial = n.serial
	n.requests.init()
	n.entry.init()
	n.owner.init()
	n.gateway.init()
	n.losses.init()
	n.recalls.init()
	n.onlineUsers.init()
	n.backups.init()
	n.initMembership(name, epoch)
	return n
}

func (n *Node) nextSerial() uint64 {
	n.serial++
	return n.serial
}

// send takes over the record.
func (n *Node) send(to *peer, record []byte, urgent bool) {
	switch {
	case to == n.self:
		n.inbox = append(n.inbox, record)
	case !to.down:
		to.Link.Send(record, urgent)
	}
}

// Receive handles a record from another node, and keeps it.
func (n *Node) Receive(from string, record []byte) error {
	p := n.byName[from]
	if p == nil || len(record) == 0 {
		return nil
	}
	return n.handle(p, record)
}

// Flush does the work that earlier calls have collected. Call it after each series of calls.
func (n *Node) Flush() {
	defer n.tellWitnesses(false)
	for n.sendSubscriptions(); len(n.inbox) > 0; n.sendSubscriptions() {
		records := n.inbox
		n.inbox = nil
		for _, record := range records {
			_ = n.handle(n.self, record) // this node wrote it
		}
	}
}

func (n *Node) handle(from *peer, record []byte) error {
	r := &reader{b: record[1:]}
	switch record[0] {
	case kindHello:
		n.onHello(from, r)
	case kindStatus:
		n.onStatus(from, r)
	case kindSuspect:
		n.onSuspect(r)
	case kindMissed:
		n.onMissed(r)
	case kindOwed:
		n.onOwed(r)
	case kindCutOff:
		n.onCutOff(from, r)
	case kindFollow:
		n.onFollow(from, r)
	case kindUnfollow:
		n.onUnfollow(from, r)
	case kindSubscribe:
		n.onSubscribe(from, r)
	case kindUnsubscribe:
		n.onUnsubscribe(from, r)
	case kindConfirm:
		n.onConfirm(from, r)
	case kindPublish:
		n.onPublish(from, r)
	case kindDeliver:
		n.onDeliver(from, r)
	case kindAnswer:
		n.onAnswer(from, r)
	case kindIDs:
		n.onIDs(r)
	case kindAttend:
		n.onAttend(from, r)
	case kindRoster:
		n.onRoster(from, r)
	case kindRecall:
		n.onRecall(from, r)
	case kindCut:
		n.onCut(r)
	case kindTurn:
		n.onTurn(from, r)
	case kindBackup:
		n.onBackup(from, r)
	case kindRead:
		n.host.ReadReplay(Ticket{from: from, serial: r.uint()}, r.bytes())
	}
	if r.bad {
		return ErrRecord
	}
	return nil
}

// Tick does the work that depends on time or that is worth collecting.
func (n *Node) Tick() {
	now, limits := n.host.Now(), n.host.Limits()
	n.informed() // notices a stall only before watchPeers
	n.sendDueStatus()
	n.watchPeers(now)
	n.reroute()
	n.followSelf()
	n.followArrived()
	n.expireRequests(now, limits.Silence)
	n.expireMoves(now, limits.Silence)
	n.expireWaiters(now, limits.Silence)
	n.expireLosses(now)
	n.reportUnheard()
	n.ids.expire(now, limits)
	n.reconcileRooms()
	n.startRecalls()
	n.sendBackup()
	n.askTurns(now)
	n.checkCopies(now)
}

// Stats describes a node's part in routing.
type Stats struct {
	Owned    int    // partitions that this node routes to itself
	Standby  int    // of these, partitions whose home node is down or has given them away
	Moving   int    // partitions for which this node holds messages back until their move ends
	Flooded  int    // owned partitions whose messages also go to reachable gateways without a receiver
	Names    int    // users and groups that this node owns
	Messages uint64 // that this node has routed as the owner
	Losses   uint64 // reports that receivers on this node may lack a message
}

// Stats returns the current values.
func (n *Node) Stats() Stats {
	s := Stats{Owned: n.self.owned, Standby: n.standby, Messages: n.routed, Losses: n.reported}
	for _, m := range n.moves {
		s.Moving += len(m.partitions)
	}
	for id, part := range n.parts {
		s.Names += len(part.first)
		if n.ownerOf(id) == n.self && (n.mixed() || !n.settled(part)) {
			s.Flooded++
		}
	}
	return s
}
