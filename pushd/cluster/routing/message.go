package routing

import (
	"cmp"
	"iter"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/system/codec"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Message is a message to one user, one group or everyone.
type Message struct {
	To   partition.Name
	ID   uint64 // hash of the target and the publisher's ID; 0 if there is none
	Body []byte // opaque here; Node.Publish keeps it until the message has an outcome

	Everywhere bool   // the owner also sends it to the reachable gateways without a receiver
	Receipt    uint32 // on the entry node, with Publisher.Itemized: passed to Host.Finished

	rerouted bool            // an earlier message of the partition may still be under way through another owner
	result   message.Outcome // on the entry node: of the gateways for which an owner has bounced it
	number   uint64          // counts the messages of the entry node
}

// pick returns the messages with the given indexes, which ascend.
func pick(messages []Message, which []int) []Message {
	if len(which) == len(messages) {
		return messages
	}
	picked := make([]Message, len(which))
	for k, i := range which {
		picked[k] = messages[i]
	}
	return picked
}

// Counts is the number of connections by drop reason, for a batch of messages. push.DropNone counts
// deliveries, and CountKept the connections that will get a message from the replay buffer.
type Counts [CountKept + 1]uint64

// Add adds other counts.
func (c *Counts) Add(other *Counts) {
	for reason, count := range other {
		c[reason] += count
	}
}

func (c *Counts) appendTo(w writer) writer {
	for reason, n := range c {
		if n > 0 {
			if w.uint(n); reason == CountKept {
				reason = keptOnWire
			}
			w.uint(uint64(reason))
		}
	}
	w.uint(0)
	return w
}

func (c *Counts) read(r *reader) {
	for n := r.Uint(); n > 0; n = r.Uint() {
		if reason := r.Uint(); reason == keptOnWire {
			c[CountKept] += n
		} else {
			c[min(reason, uint64(CountKept-1))] += n
		}
	}
}

// CountKept is described at Counts.
const CountKept = int(push.DropReasonCount)

// keptOnWire stays the same when a release adds drop reasons.
const keptOnWire = 255

// Batch is the content of a publish or deliver record.
type Batch struct {
	Serial   uint64 // of the request
	Patient  bool   // no publisher waits for the answer, so it may travel with a later frame
	Itemized bool   // the answer has the counts of each message
	Messages []Message

	origin       uint64 // the process that accepted the messages
	sent, routed uint64 // see Source; only a deliver record has routed

	// These travel in the flags of the first message.
	floor   uint64 // the entry node has an outcome for all messages with a lower number
	drained bool   // the entry node has no other flight at this owner
}

const (
	flagID = 1 << iota
	flagRerouted
	flagEverywhere
	flagDrained

	floorShift = 5 // bit 4 is unused; the bits from here on are 1 + the distance from the floor to the message's number
)

// The bits of a batch's mode.
const (
	modePatient = 1 << iota
	modeItemized
)

func (b *Batch) flags(first *Message) (flags uint64) {
	if b.floor != 0 {
		flags = (1 + first.number - b.floor) << floorShift
	}
	if b.drained {
		flags |= flagDrained
	}
	return flags
}

// selected yields the messages with the given indexes, or all if which is nil.
func (b *Batch) selected(which []int) iter.Seq[*Message] {
	return func(yield func(*Message) bool) {
		for i := range cmp.Or(len(which), len(b.Messages)) {
			if which != nil {
				i = which[i]
			}
			if !yield(&b.Messages[i]) {
				return
			}
		}
	}
}

func (b *Batch) appendRecord(w writer, kind byte, which []int) []byte {
	w = append(w, kind)
	w.uint(b.Serial)
	w.uint(codec.Bit(b.Patient)*modePatient | codec.Bit(b.Itemized)*modeItemized)
	w.uint(b.origin)
	if w.hash(b.sent); kind == kindDeliver {
		w.hash(b.routed)
	}
	first := true
	for m := range b.selected(which) {
		flags := uint64(0)
		if first {
			flags, first = b.flags(m), false
		}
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
	serial, mode := r.Uint(), r.Uint()
	b := Batch{Serial: serial, Patient: mode&modePatient != 0, Itemized: mode&modeItemized != 0, origin: r.Uint(), sent: r.Fixed64()}
	if kind == kindDeliver {
		b.routed = r.Fixed64()
	}
	size := min(r.size, batchBytes)
	for r.More() {
		flags := r.Uint()
		m := Message{number: r.Uint(), To: r.name(), rerouted: flags&flagRerouted != 0, Everywhere: flags&flagEverywhere != 0}
		if flags&flagID != 0 {
			m.ID = r.Fixed64()
		}
		if distance := flags >> floorShift; distance != 0 {
			b.floor, b.drained = m.number+1-distance, flags&flagDrained != 0
		}
		m.Body = r.Bytes()
		if b.Messages == nil { // the other messages are often about as long
			b.Messages = make([]Message, 0, 1+size/(len(m.Body)+10))
		}
		b.Messages = append(b.Messages, m)
	}
	return b
}

// Answer is the response to a request.
type Answer struct {
	Serial  uint64
	Results []message.Outcome // by message
	Counts  Counts
	Each    []Counts // by message, for an itemized batch; their sum is Counts

	payloads [][]byte // replay buffers
}

func (a *Answer) appendRecord(w writer) []byte {
	if a.Each == nil {
		w = append(w, kindAnswer)
	} else {
		w = append(w, kindItemized)
	}
	w.uint(a.Serial)
	w.uint(uint64(len(a.Results)))
	for _, result := range a.Results {
		w.uint(uint64(result))
	}
	w = a.Counts.appendTo(w)
	for i := range a.Each {
		w = a.Each[i].appendTo(w)
	}
	for _, p := range a.payloads {
		w.bytes(p)
	}
	return w
}

func readAnswer(kind byte, r *reader) *Answer {
	a := &Answer{Serial: r.Uint()}
	a.Results = make([]message.Outcome, r.Count())
	for i := range a.Results {
		a.Results[i] = message.Outcome(r.Uint())
	}
	a.Counts.read(r)
	if kind == kindItemized && len(a.Results) <= itemizedMax {
		a.Each = make([]Counts, len(a.Results))
		for i := range a.Each {
			a.Each[i].read(r)
		}
	}
	for r.More() {
		a.payloads = append(a.payloads, r.Bytes())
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

// addCounts adds the counts of a gateway's answer for some of n messages, given by their indexes.
func (a *Answer) addCounts(part *Answer, which []int, n int) {
	a.Counts.Add(&part.Counts)
	if len(part.Each) != len(which) || len(which) == 0 {
		return
	}
	if a.Each == nil {
		a.Each = make([]Counts, n)
	}
	for k, i := range which {
		a.Each[i].Add(&part.Each[k])
	}
}

// itemize returns the counts of each message.
func (a *Answer) itemize() []Counts {
	switch {
	case len(a.Results) == 1:
		return []Counts{a.Counts}
	case a.Each == nil:
		return make([]Counts, len(a.Results))
	}
	return a.Each
}
