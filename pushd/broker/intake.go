package broker

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// intake accepts the messages of a publisher on this node. It counts each message, and gives it to the store, to its
// owner or to this node's connections.
type intake struct {
	batch
	fleet     Fleet // nil if the messages are for this node only
	forwarded forwarded
	chunk     message.Message // the frame of the chunk that is being added
	sole      bool            // the call has one message
	meter     *traffic.Meter  // nil: the messages are not counted
	sampler   traffic.Sampler
}

func (p *Broker) newIntake(c Caller) *intake {
	in := &intake{batch: p.newBatch()}
	in.setCaller(c)
	return in
}

func (in *intake) setCaller(c Caller) {
	in.source = source{hop: HopHere, flags: history.Published, token: c.Token}
	in.meter = c.Meter
}

// begin starts a batch of messages for the whole fleet that were published at a time.
func (in *intake) begin(now int64, r *receipt.Receipt) {
	in.batch.begin(now, r)
	in.fleet = in.p.Fleet
}

// add routes one parsed message to its users, its groups or everybody.
func (in *intake) add(s *message.Message) {
	switch {
	case s.IsChunk() && !s.Chunk.IsFrame:
		in.addChunk(s)
	case s.User.Given():
		in.toUser(s, &s.User)
	case len(s.Users) > 0:
		before := in.receipt.Counts()
		for i := range s.Users {
			if (i+1)%storeStep == 0 && stores(s) {
				in.keepPaceWithStore(&before)
			}
			in.toUser(s, &s.Users[i])
		}
	case len(s.Groups) > 0:
		for _, s.Group = range s.Groups {
			in.toMany(s)
		}
		s.Group = message.Text{}
	default:
		in.toMany(s)
	}
}

func (in *intake) toUser(s *message.Message, user *message.Text) {
	in.measure(user, &message.Text{})
	if push.IsTestUser(user.Val) {
		in.tally.Probes++
	}
	sent := in.sendElsewhere(s, user)
	if sent {
		return
	}
	msg, dropped := in.encode(s, user, slab.AgeOf(max(in.upload, s.Late)))
	if dropped != push.DropNone {
		return
	}
	var mark uint64
	if in.fleet != nil {
		mark = in.nextMark()
	}
	o := in.deliverToUser(s, user, msg, mark)
	in.tally.Published++
	in.absent(o)
	in.recordRouted(s, user, o)
}

func (in *intake) toMany(s *message.Message) {
	in.measure(&message.Text{}, &s.Group)
	sent := in.sendElsewhere(s, nil)
	if sent {
		return
	}
	msg, dropped := in.encode(s, nil, slab.AgeOf(max(in.upload, s.Late)))
	if dropped != push.DropNone {
		return
	}
	in.tally.Published++
	if s.Retain { // first, so that a subscriber who misses the message finds the value
		in.keepLast(s, time.Now().UnixMicro())
	}
	mark := in.markOf(s)
	if in.fleet == nil && in.p.Fleet != nil && in.p.Fleet.Any() {
		mark = recent.Local
	}
	o := in.deliverToMany(s, msg, mark)
	if o == message.Routed { // each loop counts its receivers
		in.record(s, nil, history.Accepted, push.DropNone)
	} else {
		in.recordRouted(s, nil, o)
	}
}

// sendElsewhere gives a message to the store or to its owner, and reports whether it did. Both send the message back
// to this node if it has a receiver. user is nil for a message to a group or to everybody.
func (in *intake) sendElsewhere(s *message.Message, user *message.Text) bool {
	if stores(s) {
		in.tally.Published++
		in.store(s, user)
		return true
	}
	if in.fleet == nil || !in.fleet.Any() {
		return false
	}
	in.forward(s, user)
	return true
}

// absent counts a user who has no connection.
func (in *intake) absent(o message.Outcome) {
	switch o {
	case message.Kept:
		in.tally.Kept++
		fallthrough
	case message.Absent:
		in.tally.Absent++
		in.receipt.Count(receipt.CounterOf(o), 1)
	}
}

// measure counts a message to a user or a group for the rankings of users and applications.
func (in *intake) measure(user, group *message.Text) {
	if in.meter == nil {
		return
	}
	n := in.sampler.Weight(in.at)
	if n == 0 {
		return
	}
	app := ""
	if a := cmp.Or(in.p.Apps.Of(user.View()), in.p.Apps.Of(group.View())); a != nil {
		app = a.Name
	}
	in.meter.Sent(user.Val, app, n)
}

// post is batch.post, which also passes the forwarded messages to the other nodes.
func (in *intake) post(corked bool) {
	o := in.beginPost()
	rest := in.offerToFleet(in.forwarded.messages)
	in.postItems(&o, corked)
	for len(rest) > 0 && o.again() {
		left := len(rest)
		rest = in.offerToFleet(rest)
		if len(rest) < left && in.forwarded.shared != nil { // each launched message may wait as long as a call
			o = offer{p: o.p, wait: o.wait}
		}
	}
	in.endForwarding(rest)
	in.endPost()
}
