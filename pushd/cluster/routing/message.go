package routing

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Message is a message to one user, one group or everyone.
type Message struct {
	To   partition.Name
	ID   uint64 // hash of the target and the publisher's ID; 0 if there is none
	Body []byte // opaque here

	Everywhere bool // the owner also sends it to the reachable gateways without a receiver

	number   uint64 // counts the messages of the entry node
	rerouted bool   // an earlier message of the partition may still be under way through another owner
}

// Counts is the number of connections by drop reason, for a batch of messages. push.DropNone counts
// deliveries, and CountKept the connections that will get a message from the replay buffer.
type Counts [CountKept + 1]uint64

// CountKept is described at Counts.
const CountKept = int(push.DropReasonCount)

// keptOnWire stays the same when a release adds drop reasons.
const keptOnWire = 255

// Batch is the content of a publish or deliver record.
type Batch struct {
	Serial   uint64 // of the request
	Patient  bool   // no publisher waits for the answer, so it may travel with a later frame
	Messages []Message

	origin       uint64 // the process that accepted the messages
	sent, routed uint64 // see Source; only a deliver record has routed
}

const (
	flagID = 1 << iota
	flagRerouted
	flagEverywhere
)

func (b *Batch) record(kind byte) []byte {
	size := 48
	for i := range b.Messages {
		size += 32 + len(b.Messages[i].Body)
	}
	w := append(make(writer, 0, size), kind)
	w.uint(b.Serial)
	w.bool(b.Patient)
	w.uint(b.origin)
	if w.hash(b.sent); kind == kindDeliver {
		w.hash(b.routed)
	}
	for i := range b.Messages {
		m, flags := &b.Messages[i], uint64(0)
		if m.ID != 0 && kind == kindPublish {
			flags |= flagID
		}
		if m.rerouted {
			flags |= flagRerouted
		}
		if m.Everywhere {
			flags |= flagEverywhere
		}
		w.uint(flags)
		w.uint(m.number)
		if w.hash(uint64(m.To)); flags&flagID != 0 {
			w.hash(m.ID)
		}
		w.bytes(m.Body)
	}
	return w
}

func readBatch(kind byte, r *reader) Batch {
	b := Batch{Serial: r.uint(), Patient: r.bool(), origin: r.uint(), sent: r.hash()}
	if kind == kindDeliver {
		b.routed = r.hash()
	}
	for r.more() {
		flags := r.uint()
		m := Message{number: r.uint(), To: r.name(), rerouted: flags&flagRerouted != 0, Everywhere: flags&flagEverywhere != 0}
		if flags&flagID != 0 {
			m.ID = r.hash()
		}
		m.Body = r.bytes()
		b.Messages = append(b.Messages, m)
	}
	return b
}

// ReadDelivery returns the messages that a record asks a gateway to deliver, if it is such a record.
func ReadDelivery(record []byte) (Batch, bool) {
	if record[0] != kindDeliver {
		return Batch{}, false
	}
	return readBatch(kindDeliver, &reader{b: record[1:]}), true
}

// Answer is the response to a request.
type Answer struct {
	Serial  uint64
	Results []message.Outcome // by message
	Counts  Counts

	payloads [][]byte // replay buffers
}

// Record encodes the answer.
func (a *Answer) Record() []byte {
	w := append(make(writer, 0, 24+len(a.Results)), kindAnswer)
	w.uint(a.Serial)
	w.uint(uint64(len(a.Results)))
	for _, result := range a.Results {
		w.uint(uint64(result))
	}
	for reason, n := range a.Counts {
		if n > 0 {
			if w.uint(n); reason == CountKept {
				reason = keptOnWire
			}
			w.uint(uint64(reason))
		}
	}
	w.uint(0)
	for _, p := range a.payloads {
		w.bytes(p)
	}
	return w
}

func readAnswer(r *reader) *Answer {
	a := &Answer{Serial: r.uint()}
	a.Results = make([]message.Outcome, r.count())
	for i := range a.Results {
		a.Results[i] = message.Outcome(r.uint())
	}
	for n := r.uint(); n > 0; n = r.uint() {
		if reason := r.uint(); reason == keptOnWire {
			a.Counts[CountKept] += n
		} else {
			a.Counts[min(reason, uint64(CountKept-1))] += n
		}
	}
	for r.more() {
		a.payloads = append(a.payloads, r.bytes())
	}
	return a
}

// result returns the result of the i-th message. A nil answer is that of a failed request.
func (a *Answer) result(i int) message.Outcome {
	if a == nil || i >= len(a.Results) {
		return message.Unreachable
	}
	return a.Results[i]
}
