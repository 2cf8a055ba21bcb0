package broker

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
)

// record adds a step of a message to the history. user is nil for a message to a group or to everybody.
func (b *batch) record(s *message.Message, user *message.Text, kind history.Kind, why push.DropReason) {
	if b.history.On() {
		e := b.entry(s, user, kind, why)
		b.history.Add(&e)
	}
}

func (b *batch) entry(s *message.Message, user *message.Text, kind history.Kind, why push.DropReason) history.Entry {
	e := history.Entry{At: b.at, Kind: kind, Reason: uint8(why), Class: s.Class, ID: s.ID.Val, Group: s.Group.Val,
		Flags: b.source.flags, Token: b.source.token}
	if user != nil {
		e.User = user.Val
	}
	return e
}

func (in *intake) recordForwarded(s *message.Message, user *message.Text) {
	if in.history.On() {
		e := in.entry(s, user, history.Forwarded, push.DropNone)
		in.ofCall(&e)
		in.history.Add(&e)
	}
}

// ofCall ties an entry to the publisher's call, whose outcome may come later.
func (in *intake) ofCall(e *history.Entry) {
	e.Ref, e.Flags = in.p.History.Call(in.receipt.ID()), e.Flags|history.OfCall
	if in.sole {
		e.Flags |= history.Sole
	}
}

// recordRouted records what the routing table had for a message.
func (b *batch) recordRouted(s *message.Message, user *message.Text, o message.Outcome) {
	if o == message.Duplicate { // another node has recorded the delivery
		return
	}
	kind := [...]history.Kind{message.Absent: history.Absent, message.Kept: history.Kept, message.Routed: history.Queued}[o]
	b.record(s, user, kind, push.DropNone)
}

// recordRefused records a message that a loop had no room for.
func (b *batch) recordRefused(msg slab.Ref) {
	e := history.Entry{Kind: history.Dropped, Reason: uint8(push.DropInboxFull)}
	if b.history.On() && e.ReadTail(b.p.Messages.Tail(msg)) {
		e.At = b.p.Clock()
		b.history.Add(&e)
	}
}

// recordLinkFull records messages that the link to their owner had no room for.
func (in *intake) recordLinkFull(messages []routing.Message) {
	if !in.history.On() {
		return
	}
	now := in.p.Clock()
	for i := range messages {
		var names [3][]byte
		for f := handover.Read(messages[i].Body); f.Next(); {
			if f.Num >= fieldUser && f.Num <= fieldID {
				names[f.Num-fieldUser] = f.Raw
			}
		}
		e := history.Entry{At: now, Kind: history.Dropped, Reason: uint8(push.DropLinkFull)}
		e.SetRaw(names[0], names[1], names[2])
		in.history.Add(&e)
	}
}

// recordAnswer records what the other nodes have reported of a call whose messages were forwarded.
// The counts say nothing about one message unless all had the same outcome.
func (in *intake) recordAnswer(s *message.Message, all uint64, c *receipt.Counts, waited bool) {
	e := history.Entry{Kind: history.Dropped, ID: s.ID.Val, Group: s.Group.Val}
	switch {
	case c.Dropped[push.DropUnreachable] >= all:
		e.Reason = uint8(push.DropUnreachable)
	case c.Dropped[push.DropDuplicate] >= all:
		e.Reason = uint8(push.DropDuplicate)
	case c.Absent-c.Kept >= all:
		e.Kind = history.Absent
	case waited && c.Pending >= all:
		e.Kind = history.Pending
	default:
		return
	}
	e.At = in.p.Clock()
	recording, unreachable := in.history.On(), e.Reason == uint8(push.DropUnreachable)
	if recording && (unreachable || e.Kind == history.Pending) {
		in.ofCall(&e)
	}
	for i := range s.Weight() {
		if e.User = s.User.Val; len(s.Users) > 0 {
			e.User = s.Users[i].Val
		} else if len(s.Groups) > 0 {
			e.Group = s.Groups[i].Val
		}
		if unreachable && len(e.User) > 0 {
			in.p.refused.add(e.User, push.DropUnreachable)
		}
		if recording {
			in.history.Add(&e)
		}
	}
	in.history.Flush()
}

// recordUnreached records that some messages of a call were lost between nodes.
func (p *Broker) recordUnreached(call uint32) {
	if h := p.History; h.On() {
		h.Add(&history.Entry{Kind: history.Unreached, Ref: h.Call(call)})
	}
}
