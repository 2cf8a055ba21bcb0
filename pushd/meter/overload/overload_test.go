package overload

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// simulate runs a resource that serves 1,000 entries a second for 20 s, apart from a stall at the start. It returns
// the refusals, and the entries served and their longest wait in the second half.
func simulate(arrivals func(ms int) int, stall time.Duration) (refused, served int, longest time.Duration) {
	q := Queue{Patience: time.Second, Crowd: 64}
	var line []Entry
	for ms := range 20_000 {
		now := int64(ms) * int64(time.Millisecond)
		if ms == 10_000 {
			served, longest = 0, 0
		}
		for range arrivals(ms) {
			if q.Refuses(now) {
				refused++
			} else {
				line = append(line, q.Join(now))
			}
		}
		for len(line) > 0 && now >= int64(stall) {
			e := line[0]
			line = line[1:]
			if e.Begin(func() int64 { return now }) {
				served, longest = served+1, max(longest, time.Duration(now-e.since))
				break
			}
			refused++
		}
	}
	return refused, served, longest
}

func TestOverloadedQueueIsShortAndNeverEmpty(t *testing.T) {
	for _, times := range []int{2, 10} {
		_, served, longest := simulate(func(int) int { return times }, 0)
		if served != 10_000 || longest > target {
			t.Errorf("%d times the load: served %d, the slowest after %v", times, served, longest)
		}
	}
}

func TestBurstsAndStallsAreNoOverload(t *testing.T) {
	f := func(entries, everyMS int, stall time.Duration) {
		t.Helper()
		refused, _, _ := simulate(func(ms int) int { return entries * (1 - min(1, ms%everyMS)) }, stall)
		if refused > 0 {
			t.Errorf("%d entries were refused", refused)
		}
	}
	f(1300, 2000, 0)
	f(1, 10, 4*time.Second)
	f(1, 4, 2*time.Second)
}

func TestStaleEntriesAreRefusedOnlyDuringAnOverload(t *testing.T) {
	var q Queue
	q.until.Store(int64(time.Second))
	f := func(now, waited time.Duration, want bool) {
		t.Helper()
		if got := q.RefusesStale(int64(now), func() time.Duration { return waited }); got != want {
			t.Errorf("got %v", got)
		}
	}
	f(0, time.Millisecond, false)
	f(0, time.Second, true)
	f(3*time.Second, time.Second, true)
	f(time.Minute, time.Second, false)
}

// tenthOfACore returns a CPU whose process uses all of it for a time.
func tenthOfACore(busy time.Duration) *CPU {
	began := time.Now()
	c := &CPU{Limit: func() float64 { return 0.1 }, Spent: func() time.Duration { return min(time.Since(began), busy) / 10 }}
	c.Busy()
	return c
}

func TestOnlyFrequentRefusalsAreDelayed(t *testing.T) {
	f := func(perSecond int64, served float64, bytes int64, want time.Duration) {
		t.Helper()
		p, longest := Pacer{CPU: tenthOfACore(0)}, time.Duration(0)
		for i := range 10 * perSecond {
			longest = max(longest, p.Delay(i*int64(time.Second)/perSecond, served, bytes))
		}
		if longest != want {
			t.Errorf("the longest delay is %v, want %v", longest, want)
		}
	}
	f(1000, 800, 200, 0)
	f(1000, 400, 200, hold)
	f(300, 0, 200, 0)
	f(300, 0, 60_000, hold)
	f(10_000, 800, 200, hold)
}

func TestWindowLimitsOnlyWhileTheCPUIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(tenthOfACore(10*time.Second), 1000)
		f := func(calls int, patience time.Duration, want error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			for range calls {
				if err := w.Enter(ctx, 1); err != want {
					t.Fatalf("got %v, want %v", err, want)
				}
			}
		}
		time.Sleep(time.Second)
		f(windowMin, time.Second, nil)
		f(1, time.Second, context.DeadlineExceeded)
		time.AfterFunc(time.Second/2, func() { w.Leave(1) })
		f(1, time.Second, nil)
		w.Leave(10)
		_ = w.Enter(t.Context(), 10)
		f(1, time.Second, context.DeadlineExceeded)
		f(5000, 10*time.Second, nil)
	})
}
