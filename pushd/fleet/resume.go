package fleet

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/handover"
	"github.com/pushfleet/pushfleet/pushd/link"
	"github.com/pushfleet/pushfleet/pushd/router"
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
)

// recallsMost is for how many users one question asks.
const recallsMost = 256

// Rings is what this node holds for users who may come back; see router.Router.
type Rings interface {
	Has(*router.Recall) bool
	Write(*router.Recall, func(handover.Kind, handover.Enc) bool)
	Arriving() *router.Arriving
	Adopt(*router.Moved)
	Hold(user string) error
	Forget(*router.Moved)
	// Settle returns when what was routed here before is passed on, or ctx is done.
	Settle(ctx context.Context)
}

type recall struct {
	router.Recall
	then func()
	got  []*router.Moved
}

// batch is a question under way.
type batch struct {
	left  uint64 // peers that have not answered
	all   []*recall
	limit *time.Timer
}

// asked is a question of another node that this one can answer.
type asked struct {
	from *peer
	n    uint64
	left uint64 // peers whose marks have not come
	all  []router.Recall
	at   time.Time
}

type marked struct{ from, n uint64 }

type recalls struct {
	rings Rings
	wake  chan struct{} // for putQuestions
	ready chan struct{} // for answer
	taken chan uint64   // peers that have taken what was offered

	mu      sync.Mutex
	able    uint64 // peers that answer
	fresh   []*recall
	n       uint64 // of the last question
	open    map[uint64]*batch
	asked   map[marked]*asked
	early   map[marked]uint64 // marks that have come before their question
	newest  map[uint64]uint64 // question by peer
	answers []*asked
}

func (r *recalls) init() {
	r.wake, r.ready, r.taken = make(chan struct{}, 1), make(chan struct{}, 1), make(chan uint64, 1)
	r.n = uint64(time.Now().UnixNano()) // above those of the process before
	r.open, r.asked = map[uint64]*batch{}, map[marked]*asked{}
	r.early, r.newest = map[marked]uint64{}, map[uint64]uint64{}
}

// SetRings has the node ask for what others hold, and answer them. Call it before Run.
func (f *Fleet) SetRings(r Rings) { f.recalls.rings = r }

// Recall has Rings know what other nodes hold for a user, and calls then when it does, or
// they are silent for link.silence_max. It does not wait; false if there is nobody to ask.
func (f *Fleet) Recall(q router.Recall, then func()) bool {
	r := &f.recalls
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rings == nil || r.able&f.all.Load() == 0 {
		return false
	}
	r.fresh = append(r.fresh, &recall{Recall: q, then: then})
	signal(r.wake)
	return true
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// putQuestions puts questions, until stop is closed.
func (f *Fleet) putQuestions(stop <-chan struct{}) {
	r := &f.recalls
	for {
		select {
		case <-stop:
			return
		case <-r.wake:
		}
		for f.askOnce() {
		}
	}
}

func (f *Fleet) askOnce() (more bool) {
	r := &f.recalls
	r.mu.Lock()
	all := r.fresh[:min(len(r.fresh), recallsMost)]
	r.fresh = r.fresh[len(all):]
	if len(all) == 0 {
		r.fresh = nil
		r.mu.Unlock()
		return false
	}
	r.n++
	n, b := r.n, &batch{left: r.able & f.all.Load(), all: all}
	to := b.left
	r.open[n] = b
	b.limit = time.AfterFunc(f.knobs.Silence.Get(), func() { f.said(n, ^uint64(0)) })
	r.mu.Unlock()
	e := handover.Enc{kindRecall}
	e.Uint(fieldNumber, n)
	for _, q := range all {
		appendRecall(&e, &q.Recall)
	}
	f.tellCame() // they are here
	ctx, cancel := context.WithTimeout(context.Background(), f.knobs.Silence.Get())
	r.rings.Settle(ctx) // what found them absent here is with the others before the question
	cancel()
	for _, q := range all {
		f.hurry(q.User)
	}
	f.each(to, func(p *peer) {
		if p.link.Reply(e) != nil {
			f.said(n, p.bit)
		}
	})
	f.said(n, 0)
	return true
}

func appendRecall(e *handover.Enc, q *router.Recall) {
	var one handover.Enc
	one.Text(fieldIndex, q.User)
	one.Text(fieldEpoch, q.Epoch)
	one.Uint(fieldAfter, uint64(q.After))
	for _, g := range q.Groups {
		one.Text(fieldMember, g)
	}
	e.Bytes(fieldRecord, one)
}

func readRecalls(body []byte) (n uint64, all []router.Recall) {
	for f := handover.Read(body); f.Next(); {
		switch f.Num {
		case fieldNumber:
			n = f.Uint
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
				case fieldMember:
					q.Groups = append(q.Groups, one.Text())
				}
			}
			all = append(all, q)
		}
	}
	return n, all
}

// said notes that peers have no more to say to a question. The last one ends it.
func (f *Fleet) said(n, bits uint64) {
	r := &f.recalls
	r.mu.Lock()
	b := r.open[n]
	if b == nil {
		r.mu.Unlock()
		return
	}
	if b.left &^= bits; b.left != 0 {
		r.mu.Unlock()
		return
	}
	delete(r.open, n)
	r.mu.Unlock()
	b.limit.Stop()
	for _, q := range b.all {
		for _, m := range q.got {
			r.rings.Adopt(m)
		}
		q.then()
	}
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
			p.f.said(n, p.bit)
		}
	}
}

// greet tells a peer that this node answers questions.
func (p *peer) greet() {
	r := &p.f.recalls
	r.mu.Lock()
	r.able &^= p.bit
	r.mu.Unlock()
	if r.rings != nil {
		_ = p.link.Reply([]byte{kindSaid, 0})
	}
}

// recalled takes a question.
func (p *peer) recalled(body []byte) {
	f, r := p.f, &p.f.recalls
	a := &asked{from: p, at: time.Now()}
	a.n, a.all = readRecalls(body)
	for _, q := range a.all {
		f.hurry(q.User)
	}
	others := f.all.Load() &^ p.bit
	mark := append(binary.AppendUvarint([]byte{kindMark}, a.n), p.Name...)
	f.each(others, func(o *peer) { _ = o.link.Reply(mark) })
	some := false
	for i := range a.all {
		some = some || r.rings != nil && r.rings.Has(&a.all[i])
	}
	if !some {
		a.all = nil
	}
	key := marked{p.bit, a.n}
	r.mu.Lock()
	a.left = others & r.able &^ r.early[key]
	for k := range r.early {
		if k.from == p.bit && k.n <= a.n {
			delete(r.early, k)
		}
	}
	for k, old := range r.asked { // whose marks do not come
		if time.Since(old.at) > f.knobs.Silence.Get() {
			delete(r.asked, k)
		}
	}
	r.newest[p.bit] = a.n
	if some {
		r.asked[key] = a
	}
	r.mu.Unlock()
	if !some {
		_ = p.link.Reply(binary.AppendUvarint([]byte{kindSaid}, a.n))
		return
	}
	f.mark(key, 0)
}

// mark notes that all has come from a peer that it sent before it knew who is where.
func (f *Fleet) mark(key marked, bits uint64) {
	r := &f.recalls
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.asked[key]
	if a == nil {
		if key.n > r.newest[key.from] {
			r.early[key] |= bits
		}
		return
	}
	if a.left &^= bits; a.left == 0 {
		delete(r.asked, key)
		r.answers = append(r.answers, a)
		signal(r.ready)
	}
}

// answer writes down what was asked for, until stop is closed: as fast as the links take it.
func (f *Fleet) answer(stop <-chan struct{}) {
	r := &f.recalls
	for {
		select {
		case <-stop:
			return
		case <-r.ready:
		}
		r.mu.Lock()
		all := r.answers
		r.answers = nil
		r.mu.Unlock()
		for _, a := range all {
			for i := range a.all {
				r.rings.Write(&a.all[i], func(k handover.Kind, record handover.Enc) bool {
					e := handover.Enc{kindWritten}
					e.Uint(fieldNumber, a.n)
					e.Uint(fieldIndex, uint64(i))
					e.Uint(fieldKind, uint64(k))
					e.Bytes(fieldRecord, record)
					return a.from.put(e, stop)
				})
			}
			a.from.put(binary.AppendUvarint([]byte{kindSaid}, a.n), stop)
		}
	}
}

// put waits until the link has room; false if the peer is gone.
func (p *peer) put(record []byte, stop <-chan struct{}) bool {
	for {
		if err := p.link.Put(record); err != link.ErrFull {
			return err == nil
		}
		select {
		case <-stop:
			return false
		case <-time.After(time.Millisecond):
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
	groups := []string(nil)
	if q != nil {
		groups = q.Groups
	}
	m, err := p.arriving.Take(kind, record, groups)
	switch {
	case err != nil || m == nil:
	case q == nil || m.User != q.User:
		r.rings.Forget(m)
	default:
		m.Given = q.Given
		q.got = append(q.got, m)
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
		f.said(n, p.bit)
	}
	for _, k := range waits {
		f.mark(k, p.bit)
	}
}
