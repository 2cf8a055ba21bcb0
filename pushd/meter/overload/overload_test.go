package overload

import (
	"testing"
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
