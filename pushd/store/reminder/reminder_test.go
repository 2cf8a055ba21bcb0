package reminder

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// world is a store and a back end.
type world struct {
	sync.Mutex
	reminders []store.Reminder
	revision  uint64
	lease     []byte
	leaseAt   uint64
	acked     map[uint64]bool
	events    []uint64
	queueFull map[uint64]bool
	requests  int  // to check and delete reminders
	stalled   bool // the back end does not answer
}

func (w *world) with(f func()) {
	w.Lock()
	defer w.Unlock()
	f()
}

func (w *world) add(seq uint64, after time.Duration) {
	w.with(func() {
		w.revision++
		w.reminders = append(w.reminders, store.Reminder{Seq: seq, Due: time.Now().Add(after).UnixMilli(), Revision: w.revision})
	})
}

func (w *world) Read(_ context.Context, after uint64, each func(store.Reminder) bool) error {
	w.with(func() {
		for _, r := range w.reminders {
			if r.Revision > after && !each(r) {
				return
			}
		}
	})
	return nil
}

func (w *world) Delete(_ context.Context, upto uint64, others []store.Reminder) error {
	w.with(func() {
		w.requests += 1 + len(others)
		w.reminders = slices.DeleteFunc(w.reminders, func(r store.Reminder) bool { return r.Revision <= upto || slices.Contains(others, r) })
	})
	return nil
}

func (w *world) Unacknowledged(_ context.Context, due []store.Reminder) ([]*store.Message, error) {
	messages := make([]*store.Message, min(len(due), batch/2))
	w.with(func() {
		w.requests++
		for i := range messages {
			if !w.acked[due[i].Seq] {
				messages[i] = &store.Message{Seq: due[i].Seq}
			}
		}
	})
	return messages, nil
}

func (w *world) Get(context.Context, string) (value []byte, revision uint64, _ error) {
	w.with(func() { value, revision = w.lease, w.leaseAt })
	return value, revision, nil
}

func (w *world) Put(_ context.Context, _ string, value []byte, revision uint64) (ok bool, _ error) {
	w.with(func() {
		if ok = revision == w.leaseAt; ok {
			w.revision++
			w.lease, w.leaseAt = value, w.revision
		}
	})
	return ok, nil
}

func (w *world) notify(m *store.Message) (func() bool, error) {
	w.Lock()
	defer w.Unlock()
	if w.queueFull[m.Seq] {
		return nil, errors.New("full")
	}
	w.events = append(w.events, m.Seq)
	return func() (done bool) { w.with(func() { done = !w.stalled }); return done }, nil
}

func (w *world) start(t *testing.T) (crash func()) {
	ctx, cancel := context.WithCancel(t.Context())
	go Run(ctx, w, func() bool { return true }, w.notify, slog.New(slog.DiscardHandler))
	return cancel
}

func (w *world) expect(t *testing.T, after time.Duration, left int, events ...uint64) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	w.with(func() {
		if slices.Sort(w.events); !slices.Equal(w.events, events) || len(w.reminders) != left {
			t.Errorf("events %v with %d reminders left, want %v with %d", w.events, len(w.reminders), events, left)
		}
	})
}

func TestOneOfSeveralNodesSendsEachEventOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{acked: map[uint64]bool{2: true}}
		for range 3 {
			w.start(t)
		}
		if w.expect(t, time.Minute, 0); w.revision != 0 {
			t.Errorf("%d writes without a reminder", w.revision)
		}
		w.add(3, time.Hour)
		w.add(1, 30*time.Second)
		w.add(2, 30*time.Second)
		w.expect(t, 31*time.Second, 3)
		w.expect(t, 2*time.Second, 1, 1)
		w.expect(t, time.Hour, 0, 1, 3)
		w.add(4, time.Second)
		w.expect(t, 4*time.Second, 0, 1, 3, 4)
	})
}

func TestAnotherNodeRepeatsAnEventThatWasStillQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{stalled: true}
		crash := w.start(t)
		w.add(1, time.Second)
		w.add(2, 2*time.Minute)
		time.Sleep(2 * time.Second)
		w.start(t)
		w.expect(t, time.Minute, 2, 1)
		crash()
		w.with(func() { w.stalled = false })
		w.expect(t, 8*time.Second, 1, 1, 1)
		w.expect(t, time.Minute, 0, 1, 1, 2)
	})
}

func TestFullQueueDelaysOnlyItsOwnEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{queueFull: map[uint64]bool{1: true}}
		w.start(t)
		w.add(1, time.Second)
		w.add(2, 10*time.Second)
		w.expect(t, 15*time.Second, 1, 2)
		w.with(func() { w.queueFull = nil })
		w.expect(t, 2*time.Second, 0, 1, 2)
	})
}

func TestManyRemindersTakeFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		var events []uint64
		for seq := range uint64(5000) {
			w.add(seq, time.Second)
			events = append(events, seq)
		}
		w.add(5000, time.Hour)
		w.start(t)
		w.expect(t, 4*time.Second, 1, events...)
		if w.requests > 20 {
			t.Errorf("%d requests for %d reminders", w.requests, len(events))
		}
	})
}
