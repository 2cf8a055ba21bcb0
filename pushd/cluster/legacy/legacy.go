// Package legacy speaks the records of release 0.2.0, so that messages pass both ways while a fleet
// is upgraded. An old node gets every message, and is told that this node has every user and group.
// Replay buffers are not exchanged, so a client that moves between an old and a new node gets a gap.
//
// A new node also uses these records for a node whose release is not known or about to change. The package can be
// deleted when upgrades from 0.2.0 are no longer supported.
package legacy

import (
	"encoding/binary"

	"github.com/pushfleet/pushfleet/internal/keyed"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Kinds of records.
const (
	kindMessage  = 'm'
	kindOutcome  = 'o'
	kindUser     = 'u' // does the node have this user?
	kindGroup    = 'g'
	kindHere     = 'h'
	kindRecall   = 'r' // a request for replay buffers, or only for a reply
	kindMark     = 'p' // tells a third node that a recall was seen
	kindRecalled = 's'
	kindOffer    = 'f' // users of a node that stops
	kindTaken    = 't'
)

// Fields of messages and outcomes. The fields of a message's body follow.
const (
	fieldNumber = iota + 1
	fieldReceipt
	fieldNumbers // the first, then the differences
	fieldResults // left out if all messages were routed
	fieldCounts  // pairs of a drop reason and a number of connections
	fieldPatient

	fieldBare = 8 // of a recall
)

// Results in an outcome, and the drop reason that stands for messages that were not tracked.
const (
	resultRouted = iota
	resultAbsent
	resultKept

	reasonPending = 255
)

// indexBits is the part of a message's number that counts within its batch.
const indexBits = 16

// Peer translates for one other node. It is not safe for concurrent use.
type Peer struct {
	Name string // as the old nodes know it
	// Send may be called from any goroutine.
	Send       func(record []byte, urgent bool)
	SendOthers func(record []byte) // to the other old nodes
	// Deliver gives messages to this node's connections.
	Deliver func(bodies [][]byte, done func([]message.Outcome, *routing.Counts))
	// Answered receives the answer to a batch of Forward.
	Answered func(*routing.Answer)

	open map[uint64]*forwarded // by serial

	receipt uint64 // of the gathered messages
	urgent  bool
	numbers []uint64
	bodies  [][]byte
	here    []byte
}

type forwarded struct {
	answer routing.Answer
	left   int
}

// Handles reports whether a record is one of release 0.2.0.
func Handles(record []byte) bool { return record[0] >= 'a' }

// NeedsGateway is described at routing.NeedsGateway.
func NeedsGateway(record []byte) bool { return record[0] == kindMessage }

// Forward sends a batch of messages for delivery.
func (p *Peer) Forward(b *routing.Batch) {
	if p.open == nil {
		p.open = map[uint64]*forwarded{}
	}
	p.open[b.Serial] = &forwarded{routing.Answer{Serial: b.Serial, Results: make([]message.Outcome, len(b.Messages))}, len(b.Messages)}
	for i := range b.Messages {
		e := handover.Enc{kindMessage}
		e.Uint(fieldNumber, b.Serial<<indexBits|uint64(i))
		e.Uint(fieldReceipt, b.Serial)
		if b.Patient {
			e.Uint(fieldPatient, 1)
		}
		p.Send(append(e, b.Messages[i].Body...), true)
	}
}

// Lost forgets the batches that await an outcome.
func (p *Peer) Lost() { p.open = nil }

// Receive handles a record, and keeps it. Call Flush before any newer kind of record, and at the end of a frame.
func (p *Peer) Receive(record []byte) {
	switch body := record[1:]; record[0] {
	case kindMessage:
		p.gather(body)
	case kindOutcome:
		p.outcome(body)
	case kindUser, kindGroup:
		key := keyed.Key{0: 1}
		if record[0] == kindGroup {
			key[0] = 2
		}
		p.here = binary.LittleEndian.AppendUint64(p.here, max(1, key.Sum(body)))
	case kindRecall:
		p.recall(body)
	case kindOffer:
		p.Send([]byte{kindTaken}, true)
	}
}

func (p *Peer) recall(body []byte) {
	var v [fieldBare + 1]uint64
	for f := handover.Read(body); f.Next(); {
		if f.Num < len(v) {
			v[f.Num] = f.Uint
		}
	}
	if p.Flush(); v[fieldBare] == 0 {
		p.SendOthers(append(binary.AppendUvarint([]byte{kindMark}, v[fieldNumber]), p.Name...))
	}
	p.Send(binary.AppendUvarint([]byte{kindRecalled}, v[fieldNumber]), true)
}

func (p *Peer) gather(body []byte) {
	var v [fieldPatient + 1]uint64
	for f := handover.Read(body); f.Next() && f.Num < len(v); {
		v[f.Num] = f.Uint
	}
	if v[fieldReceipt] != p.receipt {
		p.Flush()
	}
	p.receipt, p.urgent = v[fieldReceipt], p.urgent || v[fieldPatient] == 0
	p.numbers, p.bodies = append(p.numbers, v[fieldNumber]), append(p.bodies, body)
}

// Flush answers the gathered questions and delivers the gathered messages.
func (p *Peer) Flush() {
	if len(p.here) > 0 {
		p.Send(append([]byte{kindHere}, p.here...), true)
		p.here = nil
	}
	if len(p.bodies) == 0 {
		return
	}
	numbers, bodies, urgent := p.numbers, p.bodies, p.urgent
	p.numbers, p.bodies, p.urgent = nil, nil, false
	p.Deliver(bodies, func(results []message.Outcome, counts *routing.Counts) {
		p.Send(outcomeRecord(numbers, results, counts), urgent)
	})
}

func outcomeRecord(numbers []uint64, results []message.Outcome, counts *routing.Counts) []byte {
	for i := len(numbers) - 1; i > 0; i-- {
		numbers[i] -= numbers[i-1]
	}
	var said, pairs []uint64
	for _, r := range results {
		switch {
		case r&message.Routed != 0:
			said = append(said, resultRouted)
		case r&message.Kept != 0:
			said = append(said, resultKept)
		default:
			said = append(said, resultAbsent)
		}
	}
	for reason, n := range counts {
		if n > 0 && reason != routing.CountKept {
			pairs = append(pairs, uint64(reason), n)
		}
	}
	if results[0]&message.Unknown != 0 {
		pairs = append(pairs, reasonPending, 1)
	}
	e := handover.Enc{kindOutcome}
	e.List(fieldNumbers, numbers...)
	e.List(fieldResults, said...)
	e.List(fieldCounts, pairs...)
	return e
}

// outcome handles the outcome of some messages of one batch.
func (p *Peer) outcome(body []byte) {
	var lists [fieldCounts + 1][]uint64
	for f := handover.Read(body); f.Next(); {
		if f.Num < len(lists) {
			lists[f.Num] = f.List(nil)
		}
	}
	numbers, said := lists[fieldNumbers], lists[fieldResults]
	if len(numbers) == 0 || p.open[numbers[0]>>indexBits] == nil {
		return
	}
	b := p.open[numbers[0]>>indexBits]
	var unknown message.Outcome
	for pairs := lists[fieldCounts]; len(pairs) >= 2; pairs = pairs[2:] {
		if pairs[0] < uint64(routing.CountKept) {
			b.answer.Counts[pairs[0]] += pairs[1]
		} else {
			unknown = message.Unknown
		}
	}
	number := uint64(0)
	for i, step := range numbers {
		result := message.Routed
		if i < len(said) && said[i] == resultAbsent {
			result = 0
		} else if i < len(said) && said[i] == resultKept {
			result = message.Kept
		}
		if number += step; int(number&(1<<indexBits-1)) < len(b.answer.Results) {
			b.answer.Results[number&(1<<indexBits-1)] = result | unknown
			b.left--
		}
	}
	if b.left <= 0 {
		delete(p.open, b.answer.Serial)
		p.Answered(&b.answer)
	}
}
