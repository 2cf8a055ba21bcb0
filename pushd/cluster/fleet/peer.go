package fleet

import (
	"context"
	"encoding/binary"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// A record between two nodes begins with one of these; others are skipped.
const (
	kindMessage byte = 'm' // fields: below, and those of publish
	kindOutcome byte = 'o' // fields: below
	kindUser    byte = 'u' // a name: is it there?
	kindGroup   byte = 'g'
	kindHere    byte = 'h' // hashes of names: yes, from now on
	kindGone    byte = 'n' // no
	kindCame    byte = 'c' // new there: for whom it concerns
)

const (
	fieldFate = iota + 1
	fieldReceipt
	fieldFates   // the first, then how much each is more than the last
	fieldSaid    // for each, unless all were found
	fieldCounts  // a drop reason's number and how many connections, and so on
	fieldPatient // of a message: its outcome may wait for others
)

// pending stands among the reasons for what nobody will know.
const pending push.DropReason = 255

// hashesMax is how many go in one record.
const hashesMax = 4096

func hashes(kind byte, all ...uint64) []byte {
	b := append(make([]byte, 0, 1+8*len(all)), kind)
	for _, h := range all {
		b = binary.LittleEndian.AppendUint64(b, h)
	}
	return b
}

// peer is another node. All but the link is for the goroutine that takes its records.
type peer struct {
	Peer
	f     *Fleet
	bit   uint64
	link  *link.Link
	end   func() // of what link sends through
	relay Relay

	arriving *router.Arriving // see resume.go

	from atomic.Uint32 // stream that its records come in; 0: the next one is nothing new

	asked []publish.Address // see say

	// Messages of one receipt that are delivered together.
	receipt uint64
	urgent  bool // the outcome of one is
	fates   []uint64
	bodies  [][]byte
}

func newPeer(f *Fleet, c Peer, bit uint64, send func([]byte) error, end func()) *peer {
	p := &peer{Peer: c, f: f, bit: bit, end: end, relay: f.local.Relay()}
	p.link = link.New(link.Config{Send: send, Take: p.take, Lost: p.lost, Moved: p.moved, Silence: f.knobs.Silence.Get, Bytes: f.knobs.Bytes.Get})
	return p
}

// close says goodbye, until ctx is done; then the link's end is that of its connection.
func (p *peer) close(ctx context.Context, heir bool) {
	cut := context.AfterFunc(ctx, p.end)
	p.link.Close(ctx, heir)
	if cut() {
		p.end()
	}
	p.f.broken(p)
}

func (p *peer) lost() {
	p.from.Store(0)
	p.f.broken(p)
}

// moved forgets where names are: who has come while the node changed processes was not
// told.
func (p *peer) moved() { p.f.forget(p) }

// give sends a message.
func (p *peer) give(record []byte, fate uint64) {
	if p.link.Reply(record) != nil {
		p.f.fates.decide(fate, p.bit, saidLost)
	}
}

// take is what has come from the node; false if its messages are for another process. Then
// all of it comes there, and what was read of it here does no harm twice.
func (p *peer) take(stream uint32, records link.Records) bool {
	begun := false
	defer func() {
		if begun {
			p.relay.End()
		}
	}()
	if old := p.from.Swap(stream); old != stream {
		if old != 0 {
			p.f.broken(p) // it may have said something that did not come
		}
		p.greet()
	}
	for {
		r, ok := records.Next()
		if !ok {
			break
		}
		if len(r) == 0 {
			continue
		}
		if needsRings(r) {
			if begun = begun || p.relay.Begin(); !begun {
				p.asked = nil
				return false
			}
		}
		switch r[0] {
		case kindMessage:
			p.gather(r[1:])
		case kindOutcome:
			p.outcome(r[1:])
		case kindUser, kindGroup:
			p.asked = append(p.asked, publish.Address{Group: r[0] == kindGroup, Name: r[1:]})
		case kindHere, kindGone, kindCame:
			for b := r[1:]; len(b) >= 8; b = b[8:] {
				p.hear(r[0], binary.LittleEndian.Uint64(b))
			}
		case kindRecall, kindMark, kindWritten, kindSaid, kindOffer, kindTaken:
			p.deliver() // what has come before is here
			p.resume(r)
		}
	}
	p.deliver()
	return true
}

// needsRings reports whether a record reads or changes replay rings. After an upgrade
// only the successor may take it: the rings of the old process are out of date.
func needsRings(record []byte) bool {
	switch record[0] {
	case kindMessage, kindMark, kindOffer:
		return true
	case kindRecall:
		_, bare, _ := readRecalls(record[1:])
		return !bare
	}
	return false
}

func (p *peer) hear(kind byte, hash uint64) {
	if kind != kindCame {
		p.f.heard(p, hash, kind == kindHere)
		return
	}
	s := p.f.names.shard(hash)
	s.mu.Lock()
	s.note(hash, p.bit, true)
	s.mu.Unlock()
}

// gather takes a message to those before it, if it is of the same receipt.
func (p *peer) gather(body []byte) {
	var said [fieldPatient + 1]uint64
	for f := handover.Read(body); f.Next() && f.Num <= fieldPatient; {
		said[f.Num] = f.Uint
	}
	if said[fieldReceipt] != p.receipt {
		p.deliver()
	}
	p.receipt, p.urgent = said[fieldReceipt], p.urgent || said[fieldPatient] == 0
	p.fates, p.bodies = append(p.fates, said[fieldFate]), append(p.bodies, body)
}

// deliver answers the questions and publishes the messages that were gathered. It has those answered
// when all is known.
func (p *peer) deliver() {
	if p.say(); len(p.bodies) == 0 {
		return
	}
	e := handover.Enc{kindOutcome}
	last := uint64(0)
	for i, n := range p.fates {
		p.fates[i], last = n-last, n
	}
	e.List(fieldFates, p.fates...)
	var counts *receipt.Counts
	var known atomic.Int32 // both what was found and what became of it
	urgent := p.urgent
	tell := func() {
		if known.Add(1) < 2 {
			return
		}
		if e.List(fieldCounts, listed(counts)...); urgent {
			_ = p.link.Reply(e)
		} else {
			_ = p.link.Later(e)
		}
	}
	found := p.relay.Deliver(p.bodies, func(c *receipt.Counts) {
		counts = c
		tell()
	})
	all := true
	for i, o := range found {
		p.fates[i] = uint64(saidRouted)
		switch o {
		case router.Absent:
			p.fates[i], all = uint64(saidAbsent), false
			p.asked = append(p.asked, publish.AddressOf(p.bodies[i]))
		case router.Kept:
			p.fates[i], all = uint64(saidKept), false
		}
	}
	if !all {
		e.List(fieldSaid, p.fates...)
	}
	p.fates, p.bodies, p.urgent = p.fates[:0], p.bodies[:0], false
	p.say()
	tell()
}

func listed(c *receipt.Counts) (list []uint64) {
	add := func(reason push.DropReason, n uint64) {
		if n > 0 {
			list = append(list, uint64(reason), n)
		}
	}
	add(push.DropNone, c.Delivered)
	for reason, n := range c.Dropped {
		add(push.DropReason(reason), n)
	}
	add(pending, c.Pending)
	return list
}

// outcome is what became of messages that the node was given.
func (p *peer) outcome(body []byte) {
	var numbers, what, counts []uint64
	f := handover.Read(body)
	for f.Next() {
		switch f.Num {
		case fieldFates:
			numbers = f.List(nil)
		case fieldSaid:
			what = f.List(nil)
		case fieldCounts:
			counts = f.List(nil)
		}
	}
	if len(numbers) == 0 {
		return
	}
	id, unknown := p.f.fates.receipt(numbers[0], p.bit), false
	for ; len(counts) >= 2; counts = counts[2:] {
		switch reason := push.DropReason(min(counts[0], uint64(pending))); {
		case reason == pending:
			unknown = true
		case id != 0:
			p.f.local.Count(id, min(reason, push.DropReasonCount-1), uint32(counts[1]))
		}
	}
	fate := uint64(0)
	for i, n := range numbers {
		fate += n
		is := saidRouted
		if i < len(what) {
			is = said(min(what[i], uint64(saidKept)))
		}
		if unknown {
			is = saidUnknown
		}
		p.f.fates.decide(fate, p.bit, is)
	}
}
