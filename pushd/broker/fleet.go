package broker

import (
	"bytes"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Fleet is the other nodes.
type Fleet interface {
	// Any reports whether messages must go through Publish.
	Any() bool
	// Publish sends messages to their owners, and returns how many of them, from the first, it has
	// taken. It keeps their bodies, and reports their outcomes to Relay.Finished. The caller must
	// hold a slot of publish.concurrency.
	Publish(from routing.Publisher, messages []routing.Message) int
	// NameOf returns the value for routing.Message.To.
	NameOf(group bool, name []byte) partition.Name
	// SharedUsers returns the partitions, by partition.OfUser, of the users who may share a connection with another
	// user. It is nil if any user may. A set never changes.
	SharedUsers() *partition.Set
	// Idle reports whether all these messages have an outcome.
	Idle() bool
	// CutOff reports whether most nodes are silent, so that a publisher is probably better served by another node.
	CutOff() bool
	// ShortWindow is Counts.ShortWindow for the IDs that this node keeps as an owner.
	ShortWindow() time.Duration
	// Announce is described at conn.Others.
	Announce(users, groups []string, done func(confirmed bool)) (waits bool)
	// Attend reports joins and leaves to the groups' owners; false if this node has never had a peer.
	Attend([]router.Arrival) bool
	// StandbyOf returns the node that holds the second copy of a user's replay buffer, or "".
	StandbyOf(user string) string
	// SendOrders queues entries on the links to some nodes. It returns when each node has them, or has been silent for so
	// long that it knows to compare its record.
	SendOrders(entries []revocation.Entry, nodes []string)
}

// announceMax is shorter than the time that other nodes wait for a response of this node.
const announceMax = 500 * time.Millisecond

// announce waits until the other nodes know that the groups have members here. It returns false if some did not
// confirm.
func (p *Broker) announce(groups ...string) bool {
	known := make(chan bool, 1)
	if p.Fleet == nil || !p.Fleet.Announce(nil, groups, func(sure bool) { known <- sure }) {
		return true
	}
	select {
	case sure := <-known:
		return sure
	case <-time.After(announceMax):
		return false
	}
}

// Fields of a message between nodes. Lower numbers are retired.
const (
	fieldUser = iota + 16
	fieldGroup
	fieldID
	fieldKey
	fieldClass
	fieldTTL // ms
	fieldData
	fieldMark
	fieldPublished // a stamp of package transit
	fieldLabels    // how many bytes at the end of the data are the labels
	fieldRetained  // when a retained message was published, in µs since 1970
	fieldAccepted  // see slab.Meta.Published
	fieldChunk     // see message.Chunk.Pack
	fieldBegan     // see message.Chunk
)

// forwarded is the messages of an intake that go to their owners.
type forwarded struct {
	messages []routing.Message
	patient  bool           // see routing.Batch
	shared   *partition.Set // see routing.Publisher
	body     []byte         // is reused for encoding
}

// forward collects a message to a user, or to its group if user is nil.
func (in *intake) forward(s *message.Message, user *message.Text) {
	in.tally.Published++
	in.recordForwarded(s, user)
	if in.mirrors() && !in.hasReceiver(s, user) { // else it is mirrored when it comes back
		in.mirror(s, user)
	}
	e, to := handover.Enc(in.forwarded.body[:0]), &s.Group
	if user != nil {
		to = user
		e.Bytes(fieldUser, user.Raw)
		if t := in.p.trace.Load(); t != nil && !in.hasReceiver(s, user) {
			(*t)(user.Val, s, HopToFleet, message.Absent, push.DropNone)
		}
	} else {
		e.Bytes(fieldGroup, s.Group.Raw)
	}
	e.Uint(fieldMark, in.markOf(s))
	e.Uint(fieldPublished, in.stamp(s))
	e.Uint(fieldAccepted, uint64(in.published))
	e.Bytes(fieldID, s.ID.Raw)
	e.Bytes(fieldKey, s.Key.Raw)
	e.Uint(fieldClass, uint64(s.Class))
	e.Uint(fieldTTL, uint64((s.TTL+time.Millisecond-1)/time.Millisecond))
	if s.Labelled() {
		in.scratch = s.AppendLabels(s.AppendData(in.scratch[:0]))
		e.Bytes(fieldData, in.scratch)
		e.Uint(fieldLabels, uint64(len(in.scratch)-len(s.Data)))
	} else {
		e.Bytes(fieldData, in.oneLine(s))
	}
	if s.Retain {
		e.Int(fieldRetained, time.Now().UnixMicro())
	}
	if s.Chunk != (message.Chunk{}) {
		e.Uint(fieldChunk, s.Chunk.Pack())
		e.Int(fieldBegan, s.Chunk.Began)
	}
	m := routing.Message{To: in.fleet.NameOf(user == nil, to.Val), Everywhere: s.Retain || s.Chunk.Everywhere, Receipt: in.receipt.ID(), Body: bytes.Clone(e)}
	if s.ID.Given() && !s.Chunk.IsFrame && in.p.Knobs.DedupWindow.Get() > 0 {
		key := keyed.Key{0: uint64(m.To)}
		m.ID = max(1, key.Sum(s.ID.Val))
	}
	in.forwarded.body = e
	in.unexpected++
	in.forwarded.messages = append(in.forwarded.messages, m)
}

func (in *intake) hasReceiver(s *message.Message, user *message.Text) bool {
	if user != nil {
		return in.p.Router.Knows(user.Val)
	}
	idx, _ := in.p.Router.GroupLookup(s.Group.Val)
	return idx != 0 || !s.Group.Given()
}

// offerToFleet offers messages to the fleet, and returns the messages that did not fit.
func (in *intake) offerToFleet(m []routing.Message) []routing.Message {
	if len(m) == 0 {
		return nil
	}
	all := in.forwarded.messages
	from := routing.Publisher{Receipt: all[0].Receipt, Patient: in.forwarded.patient, Shared: in.forwarded.shared}
	from.Itemized = all[0].Receipt != all[len(all)-1].Receipt
	return m[in.fleet.Publish(from, m):]
}

// endForwarding drops the messages for which the fleet had no room, and empties the batch.
func (in *intake) endForwarding(m []routing.Message) {
	if n := uint32(len(m)); n > 0 {
		in.recordLinkFull(m)
		for i := range m {
			in.p.Receipts.Settle(m[i].Receipt, push.DropLinkFull, 1)
		}
		in.tally.Dropped[push.DropLinkFull] += uint64(n)
	}
	clear(in.forwarded.messages)
	in.forwarded.messages, in.forwarded.shared = in.forwarded.messages[:0], nil
}
