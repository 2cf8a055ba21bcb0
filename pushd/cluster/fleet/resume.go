package fleet

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// A user who comes with a position of another node is asked for: who has given it, or
// has his messages from there, writes them down. The answer must have all that will not
// come here by itself. So each node first takes note that he is here, then tells all
// others by a mark behind what it has sent them; who has his messages writes them down
// when the marks of all have come.
const (
	kindRecall  byte = 'r' // fields: who is asked for
	kindMark    byte = 'p' // the number of a question, and who has put it
	kindWritten byte = 'w' // fields: a record of router.Write
	kindSaid    byte = 's' // the number of a question: no more is to come. 0: this node answers such
)

const (
	fieldNumber = iota + 1
	fieldIndex
	fieldKind
	fieldRecord
	fieldEpoch
	fieldAfter
	fieldMember
	fieldBare // the question is for no ring
	fieldPoll
	fieldGiven
)

// recallsMost is for how many users one question asks.
const recallsMost = 256

// Rings is what this node holds for users who may come back; see router.Router.
type Rings interface {
	Has(*router.Recall) bool
	Write(*router.Recall, func(handover.Kind, handover.Enc) bool)
	Arriving() *router.Arriving
	Cut(*router.Recall)
	Hold(*router.Recall) error
	Adopt(*router.Recall, *router.Moved)
	Forget(*router.Moved)
	// Settle returns when what was routed here before is passed on, or ctx is done.
	Settle(ctx context.Context)
}

type recall struct {
	router.Recall
	then func(*router.Recall, *router.Moved)
	got  *router.Moved
}

type recalls struct {
	rings  Rings
	crew   crew[*recall]
	asking sync.Mutex
	ready  chan struct{} // for answer
	taken  chan uint64   // peers that have taken what was offered

	mu      sync.Mutex
	able    uint64 // peers that answer
	n       uint64 // of the last question
	open    map[uint64]*round
	asked   map[marked]*asked
	early   map[marked]uint64 // marks that have come before their question
	newest  map[uint64]uint64 // question by peer
	answers []*asked
}

func (r *recalls) init() {
	r.ready, r.taken = make(chan struct{}, 1), make(chan uint64, 1)
	r.n = uint64(time.Now().UnixNano()) // above those of the process before
	r.open, r.asked = map[uint64]*round{}, map[marked]*asked{}
	r.early, r.newest = map[marked]uint64{}, map[uint64]uint64{}
}

// SetRings has the node ask for what others hold, and answer them. Call it before Run.
func (f *Fleet) SetRings(r Rings) { f.recalls.rings = r }

// Recall is described at session.Others.
func (f *Fleet) Recall(q router.Recall, then func(*router.Recall, *router.Moved)) bool {
	return f.recalls.rings != nil && f.all.Load() != 0 && f.recalls.crew.add(&recall{Recall: q, then: then})
}

// recall takes the three steps that router.Recall needs.
func (f *Fleet) recall(all []*recall) {
	f.tellCame() // they are here
	to := f.round(f.all.Load(), all, false)
	for _, q := range all {
		f.recalls.rings.Cut(&q.Recall)
	}
	f.settle()
	for _, q := range all {
		f.hurry(&q.Recall)
	}
	f.round(f.round(to, all, true), all, false)
	for _, q := range all {
		q.then(&q.Recall, q.got)
	}
}

// settle returns when what is in rings here is on its way to other nodes, or waits for hurry.
func (f *Fleet) settle() {
	ctx, cancel := context.WithTimeout(context.Background(), f.knobs.Silence.Get())
	defer cancel()
	f.recalls.rings.Settle(ctx)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func appendRecall(e *handover.Enc, q *router.Recall) {
	var one handover.Enc
	one.Text(fieldIndex, q.User)
	one.Text(fieldEpoch, q.Epoch)
	one.Uint(fieldAfter, uint64(q.After))
	for _, g := range q.Groups {
		one.Text(fieldMember, g)
	}
	if q.Poll {
		one.Uint(fieldPoll, 1)
	}
	if q.Given {
		one.Uint(fieldGiven, 1)
	}
	e.Bytes(fieldRecord, one)
}

func readRecalls(body []byte) (n uint64, bare bool, all []router.Recall) {
	for f := handover.Read(body); f.Next(); {
		switch f.Num {
		case fieldNumber:
			n = f.Uint
		case fieldBare:
			bare = true
		case fieldRecord:
			var q router.Recall
			for one := handover.Read(f.Raw); one.Next(); {
				switch one.Num {
				case fieldIndex:
					q.User = one.Text()
				case fieldEpoch:
					q.Epoch = one.Text()
				case fieldAfter:
					q.After = uint32(one.Uint)
				case fieldPoll:
					q.Poll = true
				case fieldGiven:
					q.Given = true
				case fieldMember:
					q.Groups = append(q.Groups, one.Text())
				}
			}
			all = append(all, q)
		}
	}
	return n, bare, all
}

// resume takes a record of the kinds above.
func (p *peer) resume(record []byte) {
	r := &p.f.recalls
	body := record[1:]
	switch record[0] {
	case kindRecall:
		p.recalled(body)
	case kindMark:
		if n, k := binary.Uvarint(body); k > 0 {
			if from := p.f.named(string(body[k:])); from != nil {
				p.f.mark(marked{from.bit, n}, p.bit)
			}
		}
	case kindOffer:
		p.offered(body)
	case kindTaken:
		select {
		case r.taken <- p.bit:
		default:
		}
	case kindWritten:
		if r.rings != nil {
			p.written(body)
		}
	case kindSaid:
		r.mu.Lock()
		r.able |= p.bit
		r.mu.Unlock()
		if n, k := binary.Uvarint(body); k > 0 && n != 0 {
			r.said(n, p.bit, true)
		}
	}
}

// written takes what a peer holds for somebody.
func (p *peer) written(body []byte) {
	var n, i uint64
	var kind handover.Kind
	var record []byte
	for f := handover.Read(body); f.Next(); {
		switch f.Num {
		case fieldNumber:
			n = f.Uint
		case fieldIndex:
			i = f.Uint
		case fieldKind:
			kind = handover.Kind(f.Uint)
		case fieldRecord:
			record = bytes.Clone(f.Raw)
		}
	}
	r := &p.f.recalls
	if p.arriving == nil {
		p.arriving = r.rings.Arriving()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var q *recall
	if b := r.open[n]; b != nil && i < uint64(len(b.all)) {
		q = b.all[i]
	}
	m, err := p.arriving.Take(kind, record)
	switch {
	case err != nil || m == nil:
	case q == nil || m.User != q.User || q.got != nil && !m.Better(q.got, &q.Recall):
		r.rings.Forget(m)
	default:
		r.rings.Forget(q.got)
		q.got = m
	}
}

// silent ends what a peer is waited for.
func (r *recalls) silent(f *Fleet, p *peer) {
	r.mu.Lock()
	r.able &^= p.bit // until it says so again
	var open []uint64
	for n := range r.open {
		open = append(open, n)
	}
	var waits []marked
	for k, a := range r.asked {
		if a.from == p {
			delete(r.asked, k)
		} else {
			waits = append(waits, k)
		}
	}
	for k := range r.early {
		if k.from == p.bit {
			delete(r.early, k)
		}
	}
	delete(r.newest, p.bit)
	r.mu.Unlock()
	for _, n := range open {
		r.said(n, p.bit, false)
	}
	for _, k := range waits {
		f.mark(k, p.bit)
	}
}
