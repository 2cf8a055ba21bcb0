package msglog

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Writing counts as broken when the last failuresMax writes have failed, the newest of them within failureMemory.
const (
	failuresMax   = 3
	failureMemory = 15 * time.Second
)

var errWritesFail = errors.New("the store is not accepting messages")

type writeStats struct {
	counts pushdapi.Inbox // incremented atomically

	failures atomic.Int64              // consecutive writes
	failedAt atomic.Pointer[time.Time] // the last of them
	rates    writeRates
	times    writeTimes
}

func (s *writeStats) record(begin, now time.Time, result store.WriteResult) {
	s.rates.add(now, 0, 1)
	switch {
	case result.Err != nil:
		atomic.AddUint64(&s.counts.Refused, 1)
	case result.Duplicate:
		atomic.AddUint64(&s.counts.Duplicates, 1)
	default:
		atomic.AddUint64(&s.counts.Stored, 1)
	}
	if result.Err == errTooLarge {
		return
	}
	s.times.record(begin, now)
	if result.Err == nil {
		s.failures.Store(0)
		return
	}
	s.failedAt.Store(new(now))
	s.failures.Add(1)
}

func (s *writeStats) fault(now time.Time) error {
	if s.failures.Load() >= failuresMax && now.Sub(*s.failedAt.Load()) < failureMemory {
		return errWritesFail
	}
	return nil
}

// Fault returns an error while the store refuses the writes.
func (w *Writer) Fault() error { return w.stats.fault(time.Now()) }

// Report adds the metrics of writes to f.
func (w *Writer) Report(f *pushdapi.Inbox) {
	f.Waiting = w.waiting()
	pushdapi.InboxCounters.Add(f, &w.stats.counts)
	f.Paced = w.pacer.paced.Load()
	w.stats.rates.read(f)
}

// WriteTimes returns how long this node's writes of the last 10 to 20 s took to be confirmed or to fail.
func (w *Writer) WriteTimes() *hist.Log { return w.stats.times.recent(time.Now()) }

// writeRates keeps the decayed rates and level of the writes that wait for the store.
type writeRates struct {
	began time.Time

	mu      sync.Mutex
	waiting int32 // -1 for a moment if a write ends before its beginning is counted
	windows decay.Windows
}

func (r *writeRates) add(now time.Time, in, out uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.waiting
	r.waiting += int32(in) - int32(out)
	r.windows.Add(uint32(now.Sub(r.began).Milliseconds()), in, out, 0, uint32(max(0, before)), uint32(max(0, r.waiting)))
}

func (r *writeRates) read(f *pushdapi.Inbox) {
	r.add(time.Now(), 0, 0)
	r.mu.Lock()
	defer r.mu.Unlock()
	of := func(v [3]float32) pushdapi.Windows {
		return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
	}
	f.In, f.Out, f.Level, f.Peak = of(r.windows.In), of(r.windows.Out), of(r.windows.Level), of(r.windows.Peak)
}

// writeWindow is half the longest time that WriteTimes covers.
const writeWindow = 10 * time.Second

// writeTimes holds the durations of the writes that ended in the current window and the one before.
type writeTimes struct {
	mu       sync.Mutex
	begun    time.Time
	now, old hist.Log
}

func (w *writeTimes) rotate(now time.Time) {
	for range 2 { // twice after a pause
		if now.Sub(w.begun) < writeWindow {
			return
		}
		w.old, w.now, w.begun = w.now, hist.Log{}, w.begun.Add(writeWindow)
	}
	w.begun = now
}

func (w *writeTimes) record(begin, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rotate(now)
	w.now.Record(int64(now.Sub(begin)))
}

func (w *writeTimes) recent(now time.Time) *hist.Log {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rotate(now)
	all := w.old
	all.Merge(&w.now)
	return &all
}
