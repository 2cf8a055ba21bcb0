package broker

import (
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// relayBatch delivers the messages that come from an owner. Their entry node has accepted and counted them.
type relayBatch struct {
	batch

	// The message that is being added.
	message    message.Message
	entryMark  uint64 // its ID in the replay buffers of all nodes; 0 if it has none
	retainedAt int64  // see retained.Value.Stamp
}

// add delivers one message. If the message is invalid or dropped, the result is Routed, and the counts say why it
// has reached nobody.
func (b *relayBatch) add(body []byte, from routing.Source) message.Outcome {
	way, valid := b.decode(body, from)
	if !valid {
		return message.Routed
	}
	s := &b.message
	isTest := b.p.takeTest(s.User.Val, s.Data, 0)
	if isTest {
		return message.Routed
	}
	age := slab.AgeOf(b.p.Transit.Arrived(way, b.at))
	var user *message.Text
	if s.User.Given() {
		user = &s.User
	}
	msg, dropped := b.encode(s, user, age)
	if dropped == push.DropMemory { // the other gateways have logged it
		b.p.Router.Logs.Of(b.name()).Interrupt()
	}
	if dropped != push.DropNone {
		return message.Routed
	}
	if user == nil {
		return b.toMany(s, msg)
	}
	o := b.deliverToUser(s, user, msg, b.entryMark)
	if o != message.Absent { // an owner also sends to nodes without a receiver
		b.recordRouted(s, user, o)
	}
	return o
}

// name returns the receiver of the decoded message.
func (b *relayBatch) name() recent.Name {
	return recent.Name{IsUser: b.message.User.Given(), Text: string(b.message.User.Val) + string(b.message.Group.Val)}
}

func (b *relayBatch) toMany(s *message.Message, msg slab.Ref) message.Outcome {
	if s.Retain { // first, so that a subscriber who misses the message finds the value
		b.keepLast(s, b.retainedAt)
	}
	mark := b.entryMark
	if mark == 0 {
		mark = b.nextMark()
	}
	return b.deliverToMany(s, msg, mark)
}

// decode reads the body that intake.forward has written.
func (b *relayBatch) decode(body []byte, from routing.Source) (way transit.Way, valid bool) {
	s := &b.message
	s.Reset()
	b.entryMark, b.published = 0, 0
	way = transit.Way{Sent: from.Sent, Routed: from.Routed}
	f := handover.Read(body)
	for f.Next() {
		switch f.Num {
		case fieldUser:
			s.User = readText(s, &f)
		case fieldGroup:
			s.Group = readText(s, &f)
		case fieldID:
			s.ID = readText(s, &f)
		case fieldKey:
			s.Key = readText(s, &f)
		case fieldClass:
			s.Class = push.Class(min(f.Uint, uint64(push.ClassCount)-1))
		case fieldTTL:
			s.TTL = time.Duration(min(f.Uint, uint64(message.TTLMax/time.Millisecond))) * time.Millisecond
		case fieldData:
			s.Data = f.Raw
		case fieldLabels:
			cut := len(s.Data) - int(min(f.Uint, uint64(len(s.Data))))
			s.Data, f.Err = s.Data[:cut], s.ParseLabels(s.Data[cut:])
		case fieldRetained:
			s.Retain, b.retainedAt = true, f.Int()
		case fieldChunk:
			s.Chunk.Unpack(f.Uint)
		case fieldBegan:
			s.Chunk.Began = f.Int()
		case fieldMark:
			b.entryMark = f.Uint
		case fieldAccepted:
			b.published = int64(f.Uint)
		case fieldPublished:
			way.Published = f.Uint
		default:
			f.Skip()
		}
	}
	return way, f.Err == nil && len(s.Data) > 0
}

// readText decodes a string field of a message from another node.
func readText(m *message.Message, f *handover.Fields) message.Text {
	t, ok := m.Unescape(f.Raw)
	if !ok {
		f.Err = errBadString
	}
	return t
}

var errBadString = errors.New("a string has an invalid escape")
