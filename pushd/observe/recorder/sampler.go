package recorder

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// sampler takes records: of everything, or, for the memory of what was before
// a burst, of what is cheapest to see. It has one owner.
type sampler struct {
	taker  *figures.Taker
	fields []record.Field // of samples, then of the cost

	// Those of the records before, of a second and of 100 ms in a burst: some
	// numbers are about the time since then.
	steady, hurried *figures.Sample

	queued, conns, user, system, waits, p50, p99, most int // where a look puts what it sees
	sched                                              *hist.Spans

	own int // index of the recorder's own three fields

	took, written, last int64 // ns and bytes in all, and ns of the record before
}

func newSampler(t *figures.Taker) *sampler {
	fields := t.Fields()
	own := len(fields) - figures.AppendixFields()
	s := &sampler{taker: t, own: own, fields: slices.Insert(fields, own,
		record.Field{Name: "recorder.time", Unit: "%", Kind: record.Counter, Scale: 1e-7, Help: "Time spent on recording, in % of one core, including waits."},
		record.Field{Name: "recorder.took", Unit: "s", Kind: record.Peak, Scale: 1e-9, Help: "Time spent on the previous record."},
		record.Field{Name: "recorder.bytes", Unit: "B", Kind: record.Counter, Help: "Bytes written by the recorder."})}
	at := record.Schema{Fields: s.fields}
	s.queued, s.conns, s.user, s.system = at.Index("queued"), at.Index("conns"), at.Index("process.user"), at.Index("process.system")
	s.waits, s.p50, s.p99, s.most = at.Index("go.scheds"), at.Index("go.sched_p50"), at.Index("go.sched_p99"), at.Index("go.sched_max")
	return s
}

// second fills r with everything as of this second.
func (s *sampler) second(ctx context.Context, r *record.Record) {
	begin := time.Now()
	s.put(s.taker.Second(ctx), &s.steady, r, begin)
}

// hurry fills r with everything as of now, for a burst, whose first record
// begins where the last one of a second ended.
func (s *sampler) hurry(ctx context.Context, r *record.Record) {
	begin := time.Now()
	s.put(s.taker.Now(ctx, false), &s.hurried, r, begin)
}

func (s *sampler) put(now *figures.Sample, before **figures.Sample, r *record.Record, begin time.Time) {
	s.begin(r, now.At)
	s.taker.Row(now, *before, r.V)
	*before = now
	v := r.V[s.own:]
	copy(v[3:], v)
	v[0], v[1], v[2] = s.took, s.last, s.written
	s.last = time.Since(begin).Nanoseconds()
	s.took += s.last
}

func (s *sampler) begin(r *record.Record, now time.Time) {
	if len(r.V) != len(s.fields) {
		r.V = make([]int64, len(s.fields))
	}
	r.At, r.Mono = now.UnixMilli(), s.taker.Mono(now).Milliseconds()
}

// look fills r with what costs some µs to see: the backlog, the connections, CPU
// of the process and waits for a processor. Everything else is missing.
func (s *sampler) look(now time.Time, queued, conns int64, r *record.Record) {
	begin := time.Now()
	s.begin(r, now)
	missing(r.V)
	r.V[s.queued], r.V[s.conns] = queued, conns
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) == nil {
		r.V[s.user], r.V[s.system] = u.Utime.Nano()/1000, u.Stime.Nano()/1000
	}
	sched := prom.ReadSched()
	r.V[s.waits] = int64(sched.Count())
	if lately := sched.Since(s.sched); lately.Count() > 0 {
		for at, q := range map[int]float64{s.p50: 0.5, s.p99: 0.99, s.most: 1} {
			r.V[at] = int64(lately.Quantile(q) * 1e9)
		}
	}
	s.sched = sched
	s.took += time.Since(begin).Nanoseconds()
}

func missing(v []int64) {
	for i := range v {
		v[i] = record.Missing
	}
}

// before is the memory of the latest looks.
type before struct {
	ring []record.Record
	n    int // looks ever taken
}

func newBefore() *before { return &before{ring: make([]record.Record, beforeMax/lookEvery)} }

// next is the record to take the next look into; it is the oldest.
func (b *before) next() *record.Record {
	r := &b.ring[b.n%len(b.ring)]
	b.n++
	return r
}

// each calls f for the looks of the last span, the oldest first, and forgets
// all.
func (b *before) each(span time.Duration, f func(*record.Record)) {
	last := int64(0)
	if b.n > 0 {
		last = b.ring[(b.n-1)%len(b.ring)].Mono
	}
	for i := max(0, b.n-len(b.ring)); i < b.n; i++ {
		if r := &b.ring[i%len(b.ring)]; last-r.Mono < span.Milliseconds() {
			f(r)
		}
	}
	b.n = 0
}
