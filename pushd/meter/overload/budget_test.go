package overload

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// workload sends requests through the smallest budget, to a server that needs 2 ms for each RequestBytes.
type workload struct {
	*Budget
	calls sync.WaitGroup

	mu              sync.Mutex
	freeAt          time.Time
	served, refused []time.Duration // the latencies
}

const peak = 500 // requests per second

func newWorkload() *workload {
	return &workload{Budget: NewBudget(func() int64 { return 0 }, func() bool { return true })}
}

func (w *workload) request(cost int64) {
	began := time.Now()
	outcomes := &w.refused
	if w.Admit(context.Background(), cost, 0) == nil {
		outcomes = &w.served
		time.Sleep(w.occupy(time.Duration(cost/RequestBytes) * time.Second / peak))
		w.Used.Add(-cost)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	*outcomes = append(*outcomes, time.Since(began))
}

// occupy returns the time until the server has done some more work.
func (w *workload) occupy(work time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.freeAt = time.Now().Add(max(0, time.Until(w.freeAt)) + work)
	return time.Until(w.freeAt)
}

// offer sends small requests at a multiple of the peak, as far as the connections allow. It returns the
// latencies of the requests that have ended meanwhile.
func (w *workload) offer(times float64, d time.Duration, connections chan struct{}) (served, refused []time.Duration) {
	const step = 20 * time.Millisecond
	for range d / step {
		for range min(int(times*peak*step.Seconds()), cap(connections)-len(connections)) {
			connections <- struct{}{}
			w.calls.Go(func() {
				w.request(RequestBytes)
				<-connections
			})
		}
		time.Sleep(step)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	served, refused, w.served, w.refused = w.served, w.refused, nil, nil
	return served, refused
}

func TestRefusalsAreQuickUnlessTheyAreAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, connections := newWorkload(), make(chan struct{}, 2000)
		f := func(times float64, settle time.Duration, quick bool) {
			t.Helper()
			w.offer(times, settle, connections)
			served, refused := w.offer(times, 4*time.Second, connections)
			if len(served) < 4*peak*95/100 || slices.Max(served) > time.Second {
				t.Errorf("%v times the peak: %d were served, the slowest after %v", times, len(served), slices.Max(served))
			}
			if quick && slices.Max(refused) > 0 || !quick && (len(refused) > len(served) || slices.Max(refused) > hold) {
				t.Errorf("%v times the peak: %d were refused, the slowest after %v", times, len(refused), slices.Max(refused))
			}
		}
		f(2, 5*time.Second, true)
		w.occupy(time.Second) // a stall does not make it a flood
		f(2, 4*time.Second, true)
		f(10, 8*time.Second, false)
		f(2, floodFor, true)
		w.calls.Wait()
		if w.Used.Load() != 0 || w.Waiting() != 0 {
			t.Errorf("%d bytes and %d requests are left", w.Used.Load(), w.Waiting())
		}
	})
}

func TestBacklogThatClearsIsNoOverload(t *testing.T) {
	f := func(name string, begin func(*workload)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			w := newWorkload()
			begin(w)
			_, refused := w.offer(0.5, 12*time.Second, make(chan struct{}, 2000))
			w.calls.Wait()
			if n := len(refused) + len(w.refused); n > 0 {
				t.Errorf("%s: %d requests were refused", name, n)
			}
		})
	}
	f("a stall", func(w *workload) { w.occupy(4 * time.Second) })
	f("a burst", func(w *workload) {
		for range 5 * peak {
			w.calls.Go(func() { w.request(RequestBytes) })
		}
	})
}

func TestFewCallersWithLargeRequestsAreNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorkload()
		for range 8 {
			w.calls.Go(func() {
				for range 4 {
					w.request(peak * RequestBytes)
				}
			})
		}
		w.calls.Wait()
		if len(w.refused) > 0 {
			t.Errorf("%d requests were refused", len(w.refused))
		}
	})
}

func TestOnlyRequestsHaveALimitedWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		binds := false
		b, began := NewBudget(func() int64 { return 2 * BudgetMin }, func() bool { return binds }), time.Now()
		b.Take(2 * BudgetMin)
		if !b.HasRoom() {
			t.Error("the size applies although it does not bind")
		}
		binds = true
		time.AfterFunc(time.Second, func() {
			if b.Waiting() != 1 {
				t.Errorf("%d requests wait", b.Waiting())
			}
		})
		err := b.Admit(t.Context(), RequestBytes, 0)
		if err != ErrRefused || time.Since(began) > waitMax+pollEvery {
			t.Errorf("a request got %v after %v", err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*waitMax)
		defer cancel()
		err = b.Wait(ctx, RequestBytes)
		if err != context.DeadlineExceeded || b.Used.Load() != 2*BudgetMin {
			t.Errorf("a stream got %v, and %d bytes are used", err, b.Used.Load())
		}
	})
}

func TestBudgetWithRoomAllocatesNothing(t *testing.T) {
	b := newWorkload()
	n := testing.AllocsPerRun(10, func() {
		_ = b.Admit(t.Context(), RequestBytes, 0)
		_ = b.Wait(t.Context(), RequestBytes)
	})
	if n != 0 {
		t.Errorf("%v allocations", n)
	}
}
