package inbox

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// To find the messages of one user the store looks at all between them: a millisecond,
// where they are far apart. When very many users come at once, reading all messages once
// is cheaper.
const (
	sweepLeast    = 50  // questions from which on it is looked at
	sweepPer      = 200 // messages that may be read for each of them
	sweepMessages = 1000
	sweepFloors   = 256 // in one question
	sweepBytes    = 1 << 20

	sweptFor  = 5 * time.Second // what was read is kept
	sweptEach = 300             // bytes of a message beside its data
)

// swept is all messages behind one position and up to another. A crowd comes over seconds, and
// would have the same ones read again and again. It belongs to who holds reader.sweeping.
type swept struct {
	after, upto uint64
	by          map[string][]store.Message // subject
	bytes       int
}

// serve answers a question, and with it those that wait if there are many.
func (r *reading) serve(a store.Ask, asked <-chan store.Ask) {
	var alone []*question
	if len(asked) >= sweepLeast || r.b.reader.recent.Load() != nil {
		alone = r.serveAll(a, asked)
	} else if q := r.begin(a, r.b.floors.of); q != nil {
		r.answer(q)
	}
	for _, q := range alone {
		select {
		case r.b.reader.alone <- q:
		default:
			r.answer(q)
		}
	}
}

// serveAll answers by a sweep those for whom that is cheaper, and returns the others in their order.
func (r *reading) serveAll(a store.Ask, asked <-chan store.Ask) (alone []*question) {
	r.b.reader.sweeping.Lock() // who comes meanwhile is in the next one
	defer r.b.reader.sweeping.Unlock()
	all := waiting(nil, r.b.reader.alone)
	for some := range slices.Chunk(waiting([]store.Ask{a}, asked), sweepFloors) {
		floorOf := r.floorsOf(some)
		for _, a := range some {
			if q := r.begin(a, floorOf); q != nil {
				all = append(all, q)
			}
		}
	}
	sorted := slices.SortedFunc(slices.Values(all), func(a, b *question) int { return cmp.Compare(b.got.From, a.got.From) })
	recent, first, last := r.b.reader.recent.Load(), r.b.first.Load(), r.b.last.Load()
	var s *swept
	n := 0
	for i, q := range sorted {
		cheap := func(after uint64) bool { return last-min(after, last) <= uint64(i+1)*sweepPer }
		if after := max(q.got.From+1, first) - 1; recent != nil && after >= recent.after && cheap(recent.upto) {
			s, n = recent, i+1
		} else if i+1 >= sweepLeast && cheap(after) {
			s, n = &swept{after: after, upto: after}, i+1
		}
	}
	if s == nil {
		return all
	}
	if s != recent {
		s.by = map[string][]store.Message{}
		r.b.reader.recent.Store(s)
		defer time.AfterFunc(sweptFor, func() { r.b.reader.recent.CompareAndSwap(s, nil) })
	}
	alone = slices.DeleteFunc(all, func(q *question) bool { return q.got.From >= sorted[n-1].got.From })
	return append(alone, r.sweep(sorted[:n], s)...)
}

// waiting appends what is in a channel now.
func waiting[T any](all []T, c <-chan T) []T {
	for n := len(c); n > 0; n-- {
		select {
		case one := <-c:
			all = append(all, one)
		default: // somebody was faster
		}
	}
	return all
}

// floorsOf is floors.of for the users of several questions, for whom it asks at once.
func (r *reading) floorsOf(asks []store.Ask) func(user string) (floor, error) {
	f := &r.b.floors
	if len(asks) == 1 || !r.b.ready.Load() {
		return f.of
	}
	known := map[string]floor{} // by subject
	f.mu.Lock()
	for _, a := range asks {
		if a.Floor {
			known[floorSubject(a.To)] = f.dirty[a.To]
		}
	}
	f.mu.Unlock()
	if len(known) == 0 {
		return f.of
	}
	ask, _ := json.Marshal(map[string][]string{"multi_last": slices.Collect(maps.Keys(known))})
	_, err := r.direct(streamFloors, ask, func(m *nats.Msg, _ uint64) {
		var at floor
		if subject := m.Header.Get("Nats-Subject"); json.Unmarshal(m.Data, &at) == nil && (at.Seq > known[subject].Seq || known[subject] == floor{}) {
			known[subject] = at
		}
	})
	return func(user string) (floor, error) { return known[floorSubject(user)], err }
}

// sweep answers questions from s and all messages behind it. It returns those for which s is out of date.
func (r *reading) sweep(all []*question, s *swept) (alone []*question) {
	type wanted struct {
		*part
		from uint64
	}
	give := func(w wanted, m *store.Message) {
		if m.Seq > w.from {
			w.waiting++
			w.take(m)
		}
	}
	by := map[string][]wanted{}
	for _, q := range all {
		for i := range q.parts {
			w := wanted{&q.parts[i], q.got.From}
			by[w.subject] = append(by[w.subject], w)
			for k := range s.by[w.subject] {
				give(w, &s.by[w.subject][k])
			}
		}
	}
	upto, room := max(r.b.last.Load(), r.b.arriving.Load()), int(r.b.Knobs.Cache.Get())
	more, err := true, error(nil)
	for more && err == nil {
		more, err = r.fetch(">", s.upto+1, sweepMessages, sweepBytes, func(raw *nats.Msg, seq uint64) {
			subject, m := messageOf(raw, seq)
			for _, w := range by[subject] {
				give(w, &m)
			}
			if s.upto, s.bytes = m.Seq, s.bytes+sweptEach+len(m.Data); s.bytes <= room {
				s.by[subject] = append(s.by[subject], m)
			}
		})
	}
	first := uint64(0)
	if err == nil {
		first, err = r.oldest()
	}
	if s.bytes > room || err != nil {
		r.b.reader.recent.Store(nil)
	}
	most := r.b.bound.Load().now + 1
	for _, q := range all {
		if slices.ContainsFunc(q.parts, func(p part) bool { return p.waiting > most }) { // the store has dropped some since
			for i := range q.parts {
				q.parts[i] = part{subject: q.parts[i].subject}
			}
			alone = append(alone, q)
			continue
		}
		q.got.Err, q.upto, q.first = err, min(q.upto, upto), first
		for i := range q.parts {
			q.parts[i].lags, q.parts[i].whole = r.b.Replicas > 1 && s.upto < upto, s.upto
		}
		r.end(q)
	}
	return alone
}
