package routing

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// Member is another node of the fleet.
type Member struct {
	Name   string
	Epoch  string // differs after a restart, but not after a live upgrade; see greeting.greeted
	Region string // see SetRegions
	Link   Link
}

// peer is a member, or this node. Each group of fields belongs to the part that its comment names.
type peer struct {
	Member
	state *view.Member
	slot  slot
	hash  uint32 // of the name

	greeting   // Node
	peerStatus // statuses
	peerLosses // losses

	checked uint64 // the serial of the last Node.CheckOwner

	// isolation
	awaited       uint64 // the serial that it must confirm
	reportedEpoch uint32 // see episode.strangers
	proof         proof
	regionCut     regionCut
	addedAt       time.Duration
	outnumbered   bool // while its link was down, this node has worked with a majority, but without keepers

	// owner
	follows   bool          // it has followed a partition here
	bouncedAt time.Duration // when a message for it was last bounced, or its direct delivery ended
	bouncing  int           // bounces for it whose direct delivery has not ended
	inOrder   bool          // this process has seen all its flights that are still open
	bypassed  set           // gateways for which its messages bounce
	postponed bool          // it has a batch in owner.postponed

	// entry
	flights       int
	roomAt        uint64        // the number of the last message for which its link was found not to be full
	drainingSince time.Duration // see drain

	// standbys
	offers writer // entries that are not sent yet

	// routes
	owned int // partitions

	// gateway
	followed  uint64           // serial of the last follow record to it
	confirmed uint64           // highest serial that it has confirmed
	subscribe writer           // names that are not sent yet
	onlyHeld  []partition.Name // of those, the names to which this node subscribes as their standby
	waiters   []*waiter
}

// peers is what all parts of a Node share: the members, and a way to send them records.
type peers struct {
	host        Host
	view        *view.View
	origin      uint64 // identifies this process
	serial      uint64 // of the last request or confirmed record
	firstSerial uint64
	loopback    []Record // records from this node to itself
	record      []byte   // is reused for encoding
	revision    uint64   // changes with the state of a member, and with the owner or the followers of a partition

	// Only the Node changes these.
	self       *peer
	byName     map[string]*peer
	bySlot     []*peer       // nil: free
	sorted     []*peer       // by name, with this node
	listAt     time.Duration // the last change of sorted
	gateways   set           // an index of the view: members that have not left
	live       set           // of these, the members that are not down
	unmet      int           // see greeting
	expected   bool          // see ExpectMembers
	expecting  bool          // members are expected, but there are none
	expectedBy time.Duration // while expecting, logins wait for the members until then
}

func (ps *peers) nextSerial() uint64 {
	ps.serial++
	return ps.serial
}

// send keeps a record for this node, and copies any other.
func (ps *peers) send(to *peer, record []byte, urgent bool) {
	switch {
	case to == ps.self:
		ps.loopback = append(ps.loopback, Decode(record))
	case !to.state.Down():
		_ = to.Link.Send(record, urgent) // Node.Down follows
	}
}

// sendBatch sends some messages of a batch, given by their indexes, or all if which is nil. Another role of this
// node gets them without encoding, so the bodies must not change afterwards.
func (ps *peers) sendBatch(to *peer, kind byte, b *Batch, which []int) {
	if to != ps.self {
		ps.record = b.appendRecord(ps.record[:0], kind, which)
		ps.send(to, ps.record, true)
		return
	}
	own := *b
	own.Messages = make([]Message, 0, cmp.Or(len(which), len(b.Messages)))
	for m := range b.selected(which) {
		own.Messages = append(own.Messages, *m)
	}
	ps.loopback = append(ps.loopback, Record{kind: kind, batch: &own})
}

// sendAnswer takes over the answer.
func (ps *peers) sendAnswer(to *peer, a *Answer, urgent bool) {
	if to == ps.self {
		ps.loopback = append(ps.loopback, Record{kind: kindAnswer, answer: a})
		return
	}
	ps.record = a.appendRecord(ps.record[:0])
	ps.send(to, ps.record, urgent)
}

func (ps *peers) sendPartitions(to *peer, kind byte, ids []partition.ID) {
	w := writer{kind}
	for _, id := range ids {
		w.partition(id)
	}
	ps.send(to, w, true)
}

func (ps *peers) sendToOthers(record []byte) {
	for _, p := range ps.sorted {
		if p != ps.self {
			ps.send(p, record, true)
		}
	}
}

// nextLive returns the next live member by name that matches, or nil.
func (ps *peers) nextLive(match func(*peer) bool) *peer {
	at := slices.Index(ps.sorted, ps.self)
	for i := 1; i < len(ps.sorted); i++ {
		if p := ps.sorted[(at+i)%len(ps.sorted)]; ps.live.has(p.slot) && match(p) {
			return p
		}
	}
	return nil
}
