package publish

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Fleet is the other nodes.
type Fleet interface {
	// Any tells whether there are any.
	Any() bool
	// Pass takes messages for whom they reach there: from the first, as many as there is
	// room for, and says how many. It does not wait, and keeps nothing of m. Those that it
	// marks Away are answered later, by Publisher.EndPassed.
	Pass(m []Passed) int
	// Announce is described at session.Others.
	Announce(users, groups []string, then func(sure bool)) (waits bool)
}

// announceMax is less than other nodes wait for an answer of this one.
const announceMax = 500 * time.Millisecond

// announce waits until the other nodes know that groups have members here; false if some may not.
func (p *Publisher) announce(groups ...string) bool {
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

// Passed is a message for other nodes.
type Passed struct {
	To      Address
	Body    []byte // for Relay.Deliver there
	Receipt uint32
	Here    router.Outcome // what became of it on this node
	Patient bool           // its publisher is told counts from time to time, and waits for none
	Away    bool           // another node has, or may have, whom it is for
}

// Address is whom a message is for: a user, a group, or everybody.
type Address struct {
	Group bool
	Name  []byte // empty: everybody
}

// Fields of a message between nodes. The numbers below are those of pushd/cluster/fleet.
const (
	fieldUser = iota + 16
	fieldGroup
	fieldID
	fieldKey
	fieldClass
	fieldTTL // ms
	fieldData
	fieldMark
)

func (b *batch) pass(s *Send, user *Text, o router.Outcome) {
	to := Address{Group: true, Name: s.Group.Val}
	start := len(b.bodies)
	e := handover.Enc(b.bodies)
	if user != nil {
		to = Address{Name: user.Val}
		e.Bytes(fieldUser, user.Raw)
	} else {
		e.Bytes(fieldGroup, s.Group.Raw)
	}
	e.Bytes(fieldID, s.ID.Raw)
	e.Bytes(fieldKey, s.Key.Raw)
	e.Uint(fieldClass, uint64(s.Class))
	e.Uint(fieldTTL, uint64((s.TTL+time.Millisecond-1)/time.Millisecond))
	e.Bytes(fieldData, s.Data)
	if s.breaks {
		unbreak(e[len(e)-len(s.Data):])
	}
	e.Uint(fieldMark, s.mark)
	b.bodies = e
	b.passed = append(b.passed, Passed{To: to, Body: e[start:len(e):len(e)], Receipt: b.receipt.ID(), Here: o, Patient: b.patient})
}

// passOn offers messages to the other nodes and ends those that are for none of them.
func (b *batch) passOn(m []Passed) (taken int) {
	if len(m) == 0 {
		return 0
	}
	taken = b.p.Fleet.Pass(m)
	here := uint32(0)
	for i := range m[:taken] {
		if p := &m[i]; !p.Away {
			here++
			if !p.To.Group {
				b.absent(p.Here)
			}
		}
	}
	if here > 0 {
		b.p.Receipts.Finish(b.receipt.ID(), here)
	}
	return taken
}

// refusePassed drops what the other nodes had no room for, and forgets all of it.
func (b *batch) refusePassed(m []Passed) {
	if n := uint32(len(m)); n > 0 {
		b.receipt.Settle(push.DropLinkFull, n)
		b.tally.Dropped[push.DropLinkFull] += uint64(n)
	}
	b.passed, b.bodies = b.passed[:0], b.bodies[:0]
}

// EndPassed says that a message that was passed on reached nobody, for a reason of the
// package receipt or a drop, or by push.DropNone that it did. What its connections
// answered was counted before.
func (p *Publisher) EndPassed(id uint32, what push.DropReason) {
	var c Counts
	switch what {
	case push.DropNone:
		p.Receipts.Finish(id, 1)
		return
	case receipt.Kept:
		c.Kept = 1
		fallthrough
	case receipt.Absent:
		c.Absent = 1
	default:
		c.Dropped[what] = 1
	}
	p.Receipts.Settle(id, what, 1)
	p.count(&c)
}

// Relay publishes on this node what another one passes on. It belongs to one goroutine.
type Relay struct {
	b     *batch
	found []router.Outcome
}

// NewRelay makes one.
func (p *Publisher) NewRelay() *Relay {
	r := &Relay{b: p.newBatch()}
	r.b.relay = r
	return r
}

// Begin takes a place of publish.concurrency until End. It is false, and there is nothing
// to end, if another process publishes now.
func (r *Relay) Begin() bool {
	r.b.p.acquire()
	if r.b.p.moved.Load() {
		r.b.p.release()
		return false
	}
	return true
}

// End is described at Begin.
func (r *Relay) End() { r.b.p.release() }

// Deliver, between Begin and End, publishes messages to whom they reach here, and returns what was found of each,
// valid until the next call. then is called when all that became of them is known, maybe
// by a loop: it must not wait.
func (r *Relay) Deliver(bodies [][]byte, then func(*receipt.Counts)) []router.Outcome {
	r.found = r.found[:0]
	b := r.b
	rcpt := b.p.Receipts.Open()
	b.begin(rcpt)
	for _, body := range bodies {
		if n := len(r.found); !r.add(body) || len(r.found) == n {
			r.found = append(r.found[:n], router.Routed) // its receipt says why it reached nobody
		}
	}
	b.post(b.p.Knobs.InboxWait.Get())
	if rcpt == nil { // too many are open: nobody will know
		then(&receipt.Counts{Pending: uint64(len(bodies))})
		return r.found
	}
	rcpt.Then(func() {
		c := rcpt.Counts()
		rcpt.Close()
		then(&c)
	})
	return r.found
}

// add publishes one message; false if it is none.
func (r *Relay) add(body []byte) bool {
	s := &r.b.send
	s.reset()
	f := handover.Read(body)
	for f.Next() {
		switch f.Num {
		case fieldUser:
			s.User = s.received(&f)
		case fieldGroup:
			s.Group = s.received(&f)
		case fieldID:
			s.ID = s.received(&f)
		case fieldKey:
			s.Key = s.received(&f)
		case fieldClass:
			s.Class = push.Class(min(f.Uint, uint64(push.ClassCount)-1))
		case fieldTTL:
			s.TTL = time.Duration(min(f.Uint, uint64(ttlMax/time.Millisecond))) * time.Millisecond
		case fieldData:
			s.Data = f.Raw
		case fieldMark:
			s.mark = f.Uint
		default:
			f.Skip()
		}
	}
	if f.Err != nil || len(s.Data) == 0 {
		return false
	}
	r.b.add(s)
	return true
}

// received is a string that another node has scanned; who cannot be sure of that must
// look again before it is decoded.
func (s *Send) received(f *handover.Fields) Text {
	if bytes.IndexByte(f.Raw, '\\') >= 0 {
		sc := scanner{b: append(append([]byte{'"'}, f.Raw...), '"')}
		if _, err := sc.string(); err != nil || sc.i < len(sc.b) {
			f.Err = cmp.Or(err, errNoString)
			return Text{}
		}
	}
	return s.text(f.Raw)
}

var errNoString = errors.New("not one string")

// AddressOf is whom a message from another node is for.
func AddressOf(body []byte) (a Address) {
	a.Group = true
	for f := handover.Read(body); f.Next(); {
		switch f.Num {
		case fieldUser:
			a.Group = false
			fallthrough
		case fieldGroup:
			var s Send
			a.Name = s.received(&f).Val
		}
	}
	return a
}
