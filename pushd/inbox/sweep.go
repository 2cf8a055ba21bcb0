package inbox

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/nats-io/nats.go"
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
)

// serve answers a question, and with it those that wait if there are many.
func (r *reading) serve(a Ask, asked <-chan Ask) {
	asks := []Ask{a}
	if len(asked) >= sweepLeast {
		r.b.reader.sweeping.Lock() // who comes meanwhile is in the next one
		defer r.b.reader.sweeping.Unlock()
		for n := len(asked); n > 0; n-- {
			select {
			case a := <-asked:
				asks = append(asks, a)
			default: // somebody was faster
			}
		}
	}
	var all []*question
	for some := range slices.Chunk(asks, sweepFloors) {
		floorOf := r.floorsOf(some)
		for _, a := range some {
			if q := r.begin(a, floorOf); q != nil {
				all = append(all, q)
			}
		}
	}
	slices.SortFunc(all, func(a, b *question) int { return cmp.Compare(b.got.From, a.got.From) })
	swept := 0
	for i, q := range all {
		if span := r.b.last.Load() - min(r.start(q), r.b.last.Load()); i+1 >= sweepLeast && span <= uint64(i+1)*sweepPer {
			swept = i + 1
		}
	}
	if swept > 0 {
		r.sweep(all[:swept])
	}
	for _, q := range all[swept:] {
		r.answer(q)
	}
}

// floorsOf is floors.of for the users of several questions, for whom it asks at once.
func (r *reading) floorsOf(asks []Ask) func(user string) (floor, error) {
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

// start is the position of the first message that may be in an answer.
func (r *reading) start(q *question) uint64 { return max(q.got.From+1, r.b.first.Load()) }

// sweep answers questions by reading all messages behind the lowest position, which is
// that of the last question.
func (r *reading) sweep(all []*question) {
	type wanted struct {
		*part
		from uint64
	}
	by := map[string][]wanted{}
	for _, q := range all {
		for i := range q.parts {
			p := &q.parts[i]
			by[p.subject] = append(by[p.subject], wanted{p, q.got.From})
		}
	}
	upto, at := r.b.last.Load(), r.start(all[len(all)-1])-1
	more, err := true, error(nil)
	for more && err == nil {
		more, err = r.fetch(">", at+1, sweepMessages, sweepBytes, func(m *nats.Msg, seq uint64) {
			at = seq
			for _, w := range by[m.Header.Get("Nats-Subject")] {
				if seq > w.from {
					w.waiting++
					w.take(m, seq)
				}
			}
		})
	}
	first := uint64(0)
	if err == nil {
		first, err = r.oldest()
	}
	for _, q := range all {
		q.got.Err, q.upto, q.first = err, min(q.upto, upto), first
		q.lags = r.b.Replicas > 1 && at < upto
		r.end(q)
	}
}
