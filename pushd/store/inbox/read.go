package inbox

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Bounds of one answer.
const (
	batchMessages = 64
	batchBytes    = 512 << 10
	readers       = 8 // questions that are answered at once
	askedMax      = 16384
	readMax       = 2 * time.Second
)

// reader answers questions, some at a time: all of them at once would hold up the store.
type reader struct {
	b       *Inbox
	asked   chan store.Ask
	alone   chan *question // that no sweep was made for so far
	recent  atomic.Pointer[swept]
	written atomic.Uint64 // see leaderHas

	sweeping sync.Mutex
	asking   sync.RWMutex
	closed   bool // under asking
}

func (r *reader) init(b *Inbox) {
	*r = reader{b: b, asked: make(chan store.Ask, askedMax), alone: make(chan *question, askedMax)}
}

func (r *reader) start(ctx context.Context) error {
	for range readers {
		w, end, err := newReading(r.b)
		if err != nil {
			return err
		}
		r.b.tasks.Go(func() {
			defer end()
			for {
				select {
				case <-ctx.Done():
					return
				case a := <-r.asked:
					w.serve(a, r.asked)
				case q := <-r.alone:
					w.answer(q)
				}
			}
		})
	}
	return nil
}

// close refuses the questions that wait: they are to be put to the next inbox.
func (r *reader) close() {
	r.asking.Lock()
	r.closed = true
	r.asking.Unlock()
	for len(r.asked) > 0 {
		(<-r.asked).Got(&store.Batch{Err: store.ErrUnavailable})
	}
	for len(r.alone) > 0 {
		(<-r.alone).Got(&store.Batch{Err: store.ErrUnavailable})
	}
}

// Read has a question answered; false when too many wait: ask again.
//
// An answer claims to be complete up to the node's position, and leaves later messages to Arrived.
// So on a gateway the question waits until the forwarder has confirmed its names.
func (b *Inbox) Read(a store.Ask) bool {
	if b.Receivers == nil || a.Look {
		return b.enqueue(a)
	}
	ids := b.Receivers.ids([]string{a.To}, a.All)
	return b.Receivers.names.Await(ids, func() {
		if !b.enqueue(a) {
			a.Got(&store.Batch{Err: store.ErrUnavailable})
		}
	}) || b.enqueue(a)
}

func (b *Inbox) enqueue(a store.Ask) bool {
	b.reader.asking.RLock()
	defer b.reader.asking.RUnlock()
	if b.reader.closed {
		return false
	}
	select {
	case b.reader.asked <- a:
		return true
	default:
		return false
	}
}

// Look answers a question whose answer is not delivered to To.
func (b *Inbox) Look(ctx context.Context, a store.Ask) (*store.Batch, error) {
	got := make(chan *store.Batch, 1)
	a.Look, a.Got = true, func(b *store.Batch) { got <- b }
	if !b.ready.Load() || !b.Read(a) {
		return nil, store.ErrUnavailable
	}
	select {
	case b := <-got:
		return b, b.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// reading is one that answers questions, one after the other.
type reading struct {
	b       *Inbox
	prefix  string
	number  uint64
	replies chan *nats.Msg
}

func newReading(b *Inbox) (r *reading, end func(), err error) {
	r = &reading{b: b, prefix: nats.NewInbox() + ".", replies: make(chan *nats.Msg, 2*sweepMessages)}
	sub, err := b.Conn.ChanSubscribe(r.prefix+"*", r.replies)
	return r, func() { _ = sub.Unsubscribe() }, err
}

// question is an Ask while it is answered.
type question struct {
	store.Ask
	parts []part
	low   floor // with Floor
	upto  uint64
	first uint64 // oldest message that was kept when all had been read
	got   *store.Batch
}

// part is the messages of one user or group in an answer.
type part struct {
	subject  string
	messages []store.Message
	waiting  int64 // behind got.From, those included that have no place
	bytes    int
	last     uint64 // position of the newest of messages
	more     bool   // there are others behind last
	lags     bool   // the replica that answered may lack messages after whole
	whole    uint64
}

// begin finds out from where a question is to be answered; nil if it cannot be.
func (r *reading) begin(a store.Ask, floorOf func(string) (floor, error)) *question {
	q := &question{Ask: a, got: &store.Batch{From: a.After}}
	if !r.b.ready.Load() {
		q.got.Err = store.ErrUnavailable
	} else if r.beforeRestore(a) || !a.Floor && !a.Look && r.pastEnd(a) {
		return nil
	} else if a.Floor {
		q.low, q.got.Err = floorOf(a.To)
		if q.got.Err == nil {
			var stored bool
			if stored, q.got.Err = r.b.reaches(q.low.Seq); !stored {
				q.low = floor{} // acknowledged in a store that is gone
			}
		}
		if q.got.From = q.low.Seq; a.After > 0 {
			q.got.From = min(a.After, q.low.Seq)
		}
		switch {
		case a.Came == store.CameOnce:
			q.got.Missed = q.low.Seq > 0
		case a.Came == store.CameFirst:
			q.got.From = min(q.got.From, r.b.heard.from.Load())
		case a.Came > 0 && q.low.Parked == 0:
			q.got.From = min(q.got.From, a.Came)
		}
	}
	if q.got.Err != nil {
		a.Got(q.got)
		return nil
	}
	q.upto = max(r.b.last.Load(), r.b.arriving.Load())
	if a.All == nil {
		q.parts = []part{{subject: subjectOf(a.Group, []byte(a.To))}}
	}
	for _, group := range a.All {
		if r.b.heard.since([]byte(group), q.got.From) {
			q.parts = append(q.parts, part{subject: subjectOf(true, []byte(group))})
		}
	}
	return q
}

// take adds a message to the answer, if there is room.
func (p *part) take(m *store.Message) {
	if len(p.messages) >= batchMessages || p.bytes >= batchBytes {
		p.more = true
		return
	}
	p.last, p.bytes, p.messages = m.Seq, p.bytes+len(m.Data), append(p.messages, *m)
}

// messageOf reads what fetch gives; a blank is to nobody.
func messageOf(raw *nats.Msg, seq uint64) (subject string, m store.Message) {
	subject, m.Seq = raw.Header.Get("Nats-Subject"), seq
	readMessage(&m, subject, raw.Header, raw.Data)
	return subject, m
}

// end answers a question whose messages were read.
func (r *reading) end(q *question) {
	got := q.got
	defer func() { q.Got(got) }()
	if got.Err != nil {
		return
	}
	got.Missed = got.Missed || len(q.parts) > 0 && got.From > 0 && got.From+1 < q.first
	for i := range q.parts {
		if got.Err = r.weigh(q, &q.parts[i]); got.Err != nil {
			return
		}
		r.trim(q, &q.parts[i])
	}
	q.gather()
	if !got.More {
		got.Upto = q.upto
		if n := len(got.Messages); n > 0 {
			got.Upto = max(q.upto, got.Messages[n-1].Seq)
		}
	}
	if q.Look {
		got.Parked = q.low.Parked
		return
	}
	if q.Floor {
		r.count(q.To, q.low, got)
	}
	r.b.count.read.Add(uint64(len(got.Messages)))
}

// weigh leaves out the oldest messages of a user or group that are too large together.
func (r *reading) weigh(q *question, p *part) (err error) {
	limit := int(r.b.Knobs.Each.Get())
	if !q.First || !p.more && p.bytes <= limit {
		return nil
	}
	var sizes []int
	var seqs []uint64
	all, at := 0, q.got.From
	for more := true; more && err == nil; {
		more, err = r.fetch(p.subject, at+1, sweepMessages, sweepBytes, func(m *nats.Msg, seq uint64) {
			at = seq
			all += len(m.Data)
			sizes, seqs = append(sizes, len(m.Data)), append(seqs, seq)
		})
	}
	over := 0
	for ; err == nil && all > limit && over < len(sizes)-1; over++ {
		all -= sizes[over]
	}
	if over == 0 {
		return err
	}
	q.got.Missed = true
	if !q.Look {
		r.b.count.heavy.Add(uint64(over))
	}
	*p = part{subject: p.subject}
	err = r.load(p, seqs[over-1], batchBytes/len(q.parts))
	p.lags, p.whole = r.b.Replicas > 1, p.last
	return err
}

// trim leaves out the oldest messages of a user or group that are too many.
func (r *reading) trim(q *question, p *part) {
	limit := r.b.bound.Load().now // the store's limit, not this node's knob
	q.got.Waiting += min(p.waiting, limit)
	q.got.Missed = q.got.Missed || r.b.bound.Load().over(q.got.From, p.waiting)
	if over := p.waiting - limit; over > 0 {
		q.got.Missed = true
		p.messages = p.messages[min(int(over), len(p.messages)):]
		if !q.Look {
			r.b.count.dropped.Add(uint64(over))
		}
	}
}

// gather brings the messages of all parts into one order, as far as none can be missing
// in between. An answer for groups ends where the node's own reading of the stream ends: a
// group that was left out as silent may have messages after that.
func (q *question) gather() {
	got := q.got
	if q.All == nil {
		got.Messages, got.More = q.parts[0].messages, q.parts[0].more || q.parts[0].lags
		return
	}
	upto := q.upto
	for i := range q.parts {
		p := &q.parts[i]
		got.Messages = append(got.Messages, p.messages...)
		if p.more {
			upto, got.More = min(upto, p.last), true
		}
		if p.lags && p.whole < q.upto {
			upto, got.More = min(upto, p.whole), true
		}
	}
	slices.SortFunc(got.Messages, func(a, b store.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	bytes := 0
	for i := range got.Messages {
		if i >= batchMessages || bytes >= batchBytes {
			got.Messages, got.More = got.Messages[:i], true
			return
		}
		if got.Messages[i].Seq > upto {
			got.Messages = got.Messages[:i] // if there is nothing more, they are about to arrive
			return
		}
		bytes += len(got.Messages[i].Data)
	}
}

// answer answers a question by itself.
func (r *reading) answer(q *question) {
	leaderLags := r.b.Replicas > 1 && len(q.parts) > 0 && !r.leaderHas(q.upto)
	for i := range q.parts {
		p := &q.parts[i]
		if q.got.Err = r.load(p, q.got.From, batchBytes/len(q.parts)); q.got.Err != nil {
			break
		}
		if !p.more && r.b.Replicas > 1 {
			if p.whole, p.lags = max(q.got.From, p.last), true; !leaderLags {
				p.whole, p.lags = r.lags(p.subject, p.whole)
			}
		}
	}
	if q.got.Err == nil && len(q.parts) > 0 && q.got.From > 0 {
		q.first, q.got.Err = r.oldest()
	}
	r.end(q)
}

// load reads the first messages of a part behind a position.
func (r *reading) load(p *part, after uint64, bytes int) error {
	more, err := r.fetch(p.subject, after+1, batchMessages, bytes, func(m *nats.Msg, seq uint64) {
		if p.waiting == 0 {
			p.waiting = int64(number(m, "Nats-Num-Pending")) + 1
		}
		_, one := messageOf(m, seq)
		p.take(&one)
	})
	p.more = p.more || more
	return err
}

// count notes that a user is sent again what it has not acknowledged, or parks it after
// so many times.
func (r *reading) count(user string, low floor, got *store.Batch) {
	n := len(got.Messages)
	switch {
	case n == 0:
		if low.Seq > 0 && got.Upto > low.Seq+floorAge {
			r.b.floors.set(user, floor{Seq: got.Upto}) // an old one looks as if something was missed
		}
		return
	case low.Tries == 0 || low.Top < got.Messages[0].Seq:
		low.Tries, low.Top = 0, got.Messages[n-1].Seq
	}
	if low.Tries++; low.Tries <= r.b.Knobs.Tries.Get() {
		r.b.floors.set(user, low)
		return
	}
	old := 0
	for old < n && got.Messages[old].Seq <= low.Top {
		if r.b.Parked != nil {
			r.b.Parked(user, &got.Messages[old])
		}
		old++
	}
	got.Messages, got.From = got.Messages[old:], low.Top
	r.b.count.parked.Add(uint64(old))
	r.b.floors.set(user, floor{Seq: low.Top, Parked: low.Parked + int64(old)})
}

// floorAge is how many messages of all users a floor may be behind without need.
const floorAge = 10_000
