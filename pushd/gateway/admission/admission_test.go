package admission

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const ms = int64(time.Millisecond)

// storm is clients that arrive at a loop which serves one login each millisecond.
type storm struct {
	arrivals func(ms int64) int
	timeout  time.Duration // after which a client leaves for good
	obey     bool          // a refused client returns at its time
	slowFor  time.Duration // at the start, the loop has a tenth of its speed
	stall    time.Duration // at the start
	length   time.Duration
}

type outcome struct {
	served, refused, timedOut int
	useful                    int           // logins of the second half whose client has waited 100 ms more for its hello
	lastAt                    time.Duration // of the last login
	backlog                   Backlog       // after 10 s
}

func newLoop() *Loop {
	return &Loop{Pacer: Pacer{Loops: 1, Pending: func() int { return 0 }}, WaitMax: func() time.Duration { return 8 * time.Second }}
}

func (s storm) run() (o outcome) {
	var t, now int64
	var since []int64 // by slot
	returning, expiring := map[int64]int{}, map[int64][]uint32{}
	l := newLoop()
	q := &l.Requests
	q.Blocked = func() bool { return t < s.slowFor.Milliseconds() && t%10 != 0 }
	q.Serve = func(slot uint32) {
		l.Spend(time.Millisecond)
		o.served++
		o.lastAt = time.Duration(t * ms)
		if t >= s.length.Milliseconds()/2 && t-since[slot]+100 < s.timeout.Milliseconds() {
			o.useful++
		}
	}
	q.Refuse = func(uint32) {
		o.refused++
		if s.obey {
			returning[t+l.Defer(now).Milliseconds()]++
		}
	}
	for ; t < s.length.Milliseconds(); t++ {
		now = int64(time.Hour) + t*ms
		for range s.arrivals(t) + returning[t] {
			slot := uint32(len(since))
			since = append(since, t)
			q.Push(slot, now)
			expiring[t+s.timeout.Milliseconds()] = append(expiring[t+s.timeout.Milliseconds()], slot)
		}
		for _, slot := range expiring[t] {
			if q.Has(slot) {
				o.timedOut++
			}
			l.Leave(q, slot, now)
		}
		if t >= s.stall.Milliseconds() {
			l.Run(now)
		}
		if t == 10_000 {
			o.backlog = l.Backlog(now)
		}
	}
	return o
}

func burst(clients int) func(int64) int {
	return func(ms int64) int { return clients / 100 * int(1-min(1, ms/100)) }
}

// At 1.2 times the load, the first clients give up after 30 s. The second half of the run comes after that.
func TestOverloadDoesNotCollapse(t *testing.T) {
	for _, times := range []float64{1.2, 2, 10} {
		for _, timeout := range []time.Duration{2 * time.Second, 5 * time.Second, 20 * time.Second} {
			dice := rand.New(rand.NewPCG(1, 2))
			o := storm{arrivals: func(int64) int { return int(times + dice.Float64()) }, timeout: timeout, length: 70 * time.Second}.run()
			if o.useful < 34_900 {
				t.Errorf("%g times the load, and clients that leave after %v: %+v", times, timeout, o)
			}
			o = storm{arrivals: func(int64) int { return int(times + dice.Float64()) }, timeout: timeout, length: 70 * time.Second, obey: true}.run()
			if o.useful < 34_900 {
				t.Errorf("%g times the load, and clients that return, but leave after %v: %+v", times, timeout, o)
			}
		}
	}
}

func TestBurstsAndStallsRefuseNobody(t *testing.T) {
	f := func(s storm) {
		t.Helper()
		s.timeout, s.length = 10*time.Second, 20*time.Second
		if o := s.run(); o.refused+o.timedOut > 0 || o.served == 0 {
			t.Errorf("%+v", o)
		}
	}
	f(storm{arrivals: burst(7900)})
	f(storm{arrivals: burst(3000), slowFor: 5 * time.Second})
	f(storm{arrivals: func(ms int64) int { return 2 * int(1-min(1, ms/7500)) }})
	f(storm{arrivals: func(ms int64) int { return int(ms % 2) }, stall: 4 * time.Second})
}

func TestRefusedClientsReturnWhenThereIsTime(t *testing.T) {
	const clients = 30_000
	o := storm{arrivals: burst(clients), obey: true, timeout: 10 * time.Second, length: time.Minute}.run()
	if o.served != clients || o.timedOut > 0 || o.lastAt > 33*time.Second || o.refused > clients {
		t.Errorf("30 s of work: %+v", o)
	}
	if b := o.backlog; b.Waiting+b.Deferred < 18_000 || b.Waiting+b.Deferred > 21_000 || b.Rate < 950 || b.Rate > 1050 || b.Oldest > 8*time.Second || b.Partial {
		t.Errorf("after 10 s, the backlog is %+v", b)
	}
}

func TestSlowStartDoesNotProlongAStorm(t *testing.T) {
	f := func(clients int, slowFor, want time.Duration) {
		t.Helper()
		o := storm{arrivals: burst(clients), obey: true, slowFor: slowFor, timeout: 10 * time.Second, length: 90 * time.Second}.run()
		if o.served+o.timedOut != clients || o.timedOut > clients/100 || o.lastAt > want {
			t.Errorf("%d clients, with a slow start of %v: %+v", clients, slowFor, o)
		}
	}
	f(15_000, 3*time.Second, 24*time.Second)  // 18 s of work
	f(30_000, 10*time.Second, 44*time.Second) // 39 s
	f(50_000, 10*time.Second, 65*time.Second) // 59 s
}

func TestSlotThatWaitsAgainGoesToTheEnd(t *testing.T) {
	var q Queue
	q.Push(1, 0)
	q.Push(2, 0)
	q.remove(1)
	q.Push(1, 0)
	if first, second := q.pop(false), q.pop(false); first != 2 || second != 1 || q.Len() != 0 {
		t.Errorf("got %d and %d, and %d are left", first, second, q.Len())
	}
}

// A login takes 100 µs on the loop, and as much elsewhere in the process.
func TestPacerShares(t *testing.T) {
	f := func(quota, otherWork float64, pending int, wantLoop, wantProcessMax float64) {
		t.Helper()
		const login, length = 100 * time.Microsecond, 10 * time.Second
		var now, logins time.Duration
		spent := func() time.Duration { return 2*logins + time.Duration(otherWork*float64(now)) }
		p := Pacer{Loops: 1, Quota: &Quota{Spent: spent}, Pending: func() int { return pending }}
		p.Quota.Set(quota)
		for slice := time.Duration(0); now < length; {
			ready, pause := p.Ready(int64(now))
			if !ready {
				p.endTurn()
				now, slice = now+pause, 0
				continue
			}
			p.Spend(login)
			now, logins, slice = now+login, logins+login, slice+login
			if slice > sliceMax {
				t.Fatalf("logins have held the loop for %v", slice)
			}
		}
		loop, process := float64(logins)/float64(length), float64(spent())/float64(length)
		if loop < wantLoop*0.95 || loop > wantLoop*1.05 || process > wantProcessMax {
			t.Errorf("quota %g, other work %g, %d pending: logins use %.3f of the loop, and the process %.3f cores", quota, otherWork, pending, loop, process)
		}
	}
	f(0, 0.2, 0, 1, 3)
	f(0, 0.2, pendingMax, 0.1, 1)
	f(0, 0.2, 100*pendingMax, 0.1, 1) // polls are pending too
	f(0.4, 0.2, 0, 0.08, 0.37)
	f(0.4, 0.4, 0, 0.04, 1)
}

func TestLoopsThatShareACoreShareItsLimits(t *testing.T) {
	p := Pacer{Loops: 8, Cores: 2, Pending: func() int { return pendingMax / 4 }}
	var now, logins time.Duration
	for now < 10*time.Second {
		ready, pause := p.Ready(int64(now))
		if ready {
			pause = 100 * time.Microsecond
			p.Spend(pause)
			logins += pause
		}
		p.endTurn()
		now += pause
	}
	if share := float64(logins) / float64(now); share < 0.024 || share > 0.026 {
		t.Errorf("logins use %.3f of a core on each of 8 loops with 2 cores", share)
	}
}

func TestLoginsRunInBatchesUnderAQuota(t *testing.T) {
	const login = 100 * time.Microsecond
	var now, spent time.Duration
	p := Pacer{Loops: 1, Quota: &Quota{Spent: func() time.Duration { return spent }}, Pending: func() int { return 0 }}
	p.Quota.Set(0.2)
	logins, pauses := 0, 0
	for now < 10*time.Second {
		if ready, pause := p.Ready(int64(now)); ready {
			p.Spend(login)
			now, spent, logins = now+login, spent+login, logins+1
		} else if p.endTurn(); pause > 0 {
			now, pauses = now+pause, pauses+1
		}
	}
	if logins < 10*pauses {
		t.Errorf("%d logins in %d batches", logins, pauses)
	}
}

func TestBothKindsShareOneOrder(t *testing.T) {
	l, blocked := newLoop(), false
	var served []uint32
	l.Requests.Serve = func(slot uint32) { served = append(served, slot) }
	l.Handshakes.Serve = l.Requests.Serve
	l.Handshakes.Blocked = func() bool { return blocked }
	f := func(want ...uint32) {
		t.Helper()
		served = nil
		for slot, q := range []*Queue{&l.Handshakes, &l.Requests, &l.Requests, &l.Handshakes} {
			q.Push(uint32(slot), int64(slot))
		}
		l.Run(4)
		if !slices.Equal(served, want) {
			t.Errorf("served %v, want %v", served, want)
		}
	}
	f(0, 1, 2, 3)
	l.rate.abandoned = 10
	f(3, 2, 1, 0)
	l.rate.abandoned = 0
	blocked = true
	f(1, 2)
}

func TestReturnsAreSpaced(t *testing.T) {
	var r returns
	const now, clients = 500 * ms, 20_000
	var last time.Duration
	for i := range clients {
		delay := r.reserve(now, 100)
		if booked := i < 18*150; delay < time.Second || delay > firstDelayMax || booked && delay <= last {
			t.Fatalf("client %d returns after %v, and the one before after %v", i, delay, last)
		}
		last = delay
	}
	if all, none := r.pending(now), r.pending(now+int64(time.Minute)); all != clients || none != 0 {
		t.Errorf("%d are pending at first, and %d after a minute", all, none)
	}
}

func TestBacklogIsPartialWithoutTimesToReturn(t *testing.T) {
	l := newLoop()
	f := func(at time.Duration, want bool) {
		t.Helper()
		if got := l.Backlog(int64(at)); got.Partial != want || got.Deferred > 1 {
			t.Errorf("at %v: %+v", at, got)
		}
	}
	l.Defer(0)
	f(0, false)
	l.Dismiss(0)
	f(0, true)
	f(rateWindow, false)
}
