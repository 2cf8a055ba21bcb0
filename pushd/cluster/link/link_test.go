package link

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// wire is a bad one between two links; the zero value is good.
type wire struct {
	rng                 *rand.Rand
	lose, double, delay float64 // how often
	late                time.Duration

	mu   sync.Mutex
	cut  bool // all is lost
	stop bool // all is held back
	held [][]byte
	to   *Link
	on   sync.WaitGroup
}

func (w *wire) send(b []byte) error {
	w.mu.Lock()
	to, lost := w.to, w.cut
	if b = slices.Clone(b); w.stop && !lost {
		w.held = append(w.held, b)
		lost = true
	}
	w.mu.Unlock()
	switch {
	case lost:
		return nil
	case w.rng == nil:
		return to.Receive(b)
	}
	for n := 1; n > 0; n-- {
		if w.rng.Float64() < w.lose {
			continue
		}
		if w.rng.Float64() < w.double {
			n++
		}
		d := time.Duration(0)
		if w.rng.Float64() < w.delay {
			d = time.Duration(w.rng.Int64N(int64(w.late)))
		}
		w.on.Go(func() {
			time.Sleep(d)
			_ = to.Receive(slices.Clone(b))
		})
	}
	return nil
}

func (w *wire) set(cut, stop bool) {
	w.mu.Lock()
	w.cut, w.stop = cut, stop
	held := w.held
	if !stop {
		w.held = nil
	}
	to := w.to
	w.mu.Unlock()
	for _, b := range held {
		if !stop {
			_ = to.Receive(b)
		}
	}
}

// side is a link and what it was told.
type side struct {
	*Link
	out *wire

	mu      sync.Mutex
	stream  uint32
	streams int
	got     []uint64
	lost    int
	slow    time.Duration
	moved   bool          // another process takes
	hold    chan struct{} // not nil: Take waits for it
}

func newSide(out *wire, bytes int64) *side {
	s := &side{out: out}
	s.Link = New(Config{
		Send: out.send,
		Take: func(stream uint32, r Records) bool {
			s.mu.Lock()
			if s.moved {
				s.mu.Unlock()
				return false
			}
			if stream != s.stream {
				s.stream = stream
				s.streams++
			}
			slow, hold := s.slow, s.hold
			for {
				b, ok := r.Next()
				if !ok {
					break
				}
				s.got = append(s.got, binary.LittleEndian.Uint64(b))
			}
			s.mu.Unlock()
			time.Sleep(slow)
			if hold != nil {
				<-hold
			}
			return true
		},
		Up: func() {},
		Lost: func(time.Duration) {
			s.mu.Lock()
			s.lost++
			s.mu.Unlock()
		},
		Silence: func() time.Duration { return 3 * time.Second },
		Bytes:   func() int64 { return bytes },
	})
	return s
}

func (s *side) told() (got []uint64, streams, lost int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.got), s.streams, s.lost
}

func pair(ab, ba *wire) (a, b *side) {
	a, b = newSide(ab, 1<<20), newSide(ba, 1<<20)
	ab.to, ba.to = b.Link, a.Link
	a.Start()
	b.Start()
	return a, b
}

func (s *side) close(t *testing.T, others ...*side) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var all sync.WaitGroup
	for _, s := range append(others, s) {
		all.Go(func() { s.Close(ctx, false) })
	}
	all.Wait()
	for _, s := range append(others, s) {
		s.out.on.Wait()
	}
}

func number(n uint64, size int) []byte {
	return binary.LittleEndian.AppendUint64(make([]byte, 0, size+8), n)[:max(8, size)]
}

var await = testwait.For(100 * time.Second).Every(10 * time.Millisecond).Until

// Whatever the wire does for less than the silence, all arrives once and in order.
func TestInOrderOnce(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bad := func(n uint64) *wire {
					r := rand.New(rand.NewPCG(seed, n))
					return &wire{rng: r, lose: r.Float64() * 0.3, double: r.Float64() * 0.3, delay: r.Float64(), late: time.Duration(1+r.IntN(100)) * time.Millisecond}
				}
				a, b := pair(bad(1), bad(2))
				defer a.close(t, b)
				rng := rand.New(rand.NewPCG(seed, 3))
				b.slow = time.Duration(rng.IntN(3)) * time.Millisecond
				const n = 3000
				for _, s := range []*side{a, b} {
					go func() {
						rng := rand.New(rand.NewPCG(seed, 4))
						for i := uint64(0); i < n; {
							if s.Put(number(i, rng.IntN(2000))) == nil {
								i++
							} else {
								time.Sleep(time.Millisecond)
							}
							if rng.IntN(100) == 0 {
								time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
							}
						}
					}()
				}
				for _, s := range []*side{a, b} {
					await(t, "all there", func() bool { got, _, _ := s.told(); return len(got) >= n })
					time.Sleep(time.Second)
					got, streams, lost := s.told()
					if len(got) != n || streams != 1 || lost != 0 {
						t.Fatalf("%d records in %d streams, %d lost; want %d in 1, none", len(got), streams, lost, n)
					}
					for i, v := range got {
						if v != uint64(i) {
							t.Fatalf("record %d is %d", i, v)
						}
					}
				}
			})
		})
	}
}

// Over a wire that fails for any time nothing comes twice or out of order, and
// nothing is missing without both sides being told.
func TestNoSilentLoss(t *testing.T) {
	for seed := range uint64(testsize.Pick(10, 1)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				ab := &wire{rng: rand.New(rand.NewPCG(seed, 1)), lose: 0.02, delay: 0.02, late: 5 * time.Millisecond}
				a, b := pair(ab, &wire{})
				defer a.close(t, b)
				put := map[int][]uint64{} // by how often something was lost before
				next := uint64(0)
				for range 60 {
					switch rng.IntN(6) {
					case 0:
						ab.set(true, false)
					case 1:
						ab.set(false, true)
					default:
						ab.set(false, false)
					}
					for until := time.Now().Add(time.Duration(rng.IntN(5000)) * time.Millisecond); time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
						_, _, lost := a.told()
						if a.Put(number(next, 8)) == nil {
							put[lost] = append(put[lost], next)
							next++
						}
					}
				}
				ab.set(false, false)
				await(t, "one more", func() bool {
					_, _, lost := a.told()
					if a.Put(number(next, 8)) == nil {
						put[lost] = append(put[lost], next)
						next++
						time.Sleep(time.Second)
						got, _, _ := b.told()
						return len(got) > 0 && got[len(got)-1] == next-1
					}
					return false
				})
				got, streams, _ := b.told()
				_, _, lost := a.told()
				if streams > len(put) || lost < len(put)-1 {
					t.Errorf("%d streams came, %d were told lost, of %d", streams, lost, len(put))
				}
				has := map[uint64]bool{}
				for i, v := range got {
					if i > 0 && v <= got[i-1] {
						t.Fatalf("%d after %d", v, got[i-1])
					}
					has[v] = true
				}
				for stream, all := range put {
					missing := false
					for _, v := range all {
						if missing && has[v] {
							t.Fatalf("stream %d has a hole before %d", stream, v)
						}
						missing = missing || !has[v]
					}
				}
				if len(got) < int(next)/2 {
					t.Errorf("%d of %d came", len(got), next)
				}
			})
		})
	}
}

// A peer that stood still must not take what was given up meanwhile.
func TestGivenUpIsNeverTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ab, ba := &wire{}, &wire{}
		a, b := pair(ab, ba)
		defer a.close(t, b)
		await(t, "up", func() bool { return a.Stats().Up })
		ab.set(false, true)
		ba.set(false, true)
		a.Put(number(1, 8))
		await(t, "given up", func() bool { _, _, lost := a.told(); return lost == 1 })
		if err := a.Put(number(2, 8)); err != ErrSilent {
			t.Errorf("a record for a silent node: %v", err)
		}
		ab.set(false, false)
		ba.set(false, false)
		await(t, "up again", func() bool { return a.Put(number(3, 8)) == nil })
		time.Sleep(time.Second)
		if got, _, _ := b.told(); !slices.Equal(got, []uint64{3}) {
			t.Errorf("taken: %v, want only what came after", got)
		}
	})
}

// A new process in the place of the other gets nothing that the old one was sent.
func TestRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ab, ba := &wire{}, &wire{}
		a, b := pair(ab, ba)
		await(t, "up", func() bool { return a.Stats().Up })
		a.Put(number(1, 8))
		time.Sleep(time.Second)
		ba.set(true, false)
		a.Put(number(2, 8)) // taken, and nobody hears of it
		time.Sleep(time.Second)
		late := &wire{}
		c := newSide(late, 1<<20)
		late.to = a.Link
		ab.mu.Lock()
		ab.to = c.Link
		ab.mu.Unlock()
		c.Start()
		await(t, "told", func() bool { _, _, lost := a.told(); return lost == 1 })
		await(t, "up again", func() bool { return a.Put(number(3, 8)) == nil })
		time.Sleep(time.Second)
		if got, streams, _ := c.told(); !slices.Equal(got, []uint64{3}) || streams != 1 {
			t.Errorf("the new process got %v", got)
		}
		b.close(t)
		a.close(t, c)
	})
}

// What waits for a node that takes nothing is bounded, and it goes on when it does.
func TestFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(&wire{}, &wire{})
		defer a.close(t, b)
		await(t, "up", func() bool { return a.Stats().Up })
		hold := make(chan struct{})
		b.mu.Lock()
		b.hold = hold
		b.mu.Unlock()
		for n := uint64(0); a.Ready() == nil; n++ {
			if err := a.Put(number(n, 1000)); err != nil || n > 1<<14 {
				t.Fatalf("after %d records: %v, %+v", n, err, a.Stats())
			}
			if a.Ready() != nil {
				time.Sleep(5 * time.Second) // it takes into its own bound first
			}
		}
		if err := a.Put(number(0, 1000)); err != ErrFull {
			t.Errorf("one more: %v", err)
		}
		if s := a.Stats(); s.Bytes > 1<<20+frameSize || s.Records == 0 {
			t.Errorf("full with %+v", s)
		}
		if err := a.Send(number(0, 1000), true); err != nil {
			t.Error("an answer:", err)
		}
		if s := a.Stats(); !s.Up {
			t.Error("a node that answers counts as silent")
		}
		close(hold)
		await(t, "empty", func() bool { return a.Stats().Records == 0 })
	})
}

// What may wait shares a frame, keeps its place, and holds up nothing that may not.
func TestLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(&wire{}, &wire{})
		defer a.close(t, b)
		f := func(after time.Duration, records int, frames uint64) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			got, _, _ := b.told()
			if len(got) != records || !slices.IsSorted(got) || a.Stats().Frames != frames {
				t.Errorf("%v came in %d frames, want %d in %d", got, a.Stats().Frames, records, frames)
			}
		}
		f(time.Second, 0, 0)
		for i := range uint64(3) {
			a.Send(number(i, 8), false)
			f(ackWithin/4, 0, 0)
		}
		f(ackWithin/4, 3, 1)
		a.Send(number(3, 8), false)
		a.Send(number(4, 8), false)
		a.Send(number(5, 8), true)
		f(0, 6, 2)
		b.Put(number(0, 8))
		f(ackWithin/2, 6, 2)
		a.Send(number(6, 8), false)
		f(ackWithin/2, 7, 3) // with the acknowledgement
	})
}

// Much is acknowledged at once: else a link would carry inMax in ackWithin and no more.
func TestBulkWaitsForNoClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(&wire{}, &wire{})
		defer a.close(t, b)
		await(t, "up", func() bool { return a.Stats().Up && b.Stats().Up })
		for i := range uint64(10 * inMax / frameSize) {
			if err := a.Put(number(i, frameSize)); err != nil {
				t.Fatal(i, err)
			}
			synctest.Wait()
		}
	})
}

// Close loses nothing, and the other side is told at once.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(&wire{}, &wire{})
		await(t, "up", func() bool { return a.Stats().Up && b.Stats().Up })
		for i := range uint64(1000) {
			a.Put(number(i, 100))
		}
		a.close(t)
		if got, _, _ := b.told(); len(got) != 1000 {
			t.Errorf("%d of 1000 came", len(got))
		}
		if b.Stats().Up {
			t.Error("still up after the goodbye")
		}
		b.close(t)
	})
}

// A process that goes on in the place of another gets what that has not taken.
func TestHeir(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				ab, ba := &wire{}, &wire{}
				a, b := pair(ab, ba)
				await(t, "up", func() bool { return a.Stats().Up })
				stop, n := make(chan struct{}), uint64(0)
				var putting sync.WaitGroup
				putting.Go(func() {
					for {
						select {
						case <-stop:
							return
						case <-time.After(time.Duration(rng.IntN(500)) * time.Microsecond):
							if err := a.Put(number(n, 8)); err != nil {
								t.Errorf("record %d: %v", n, err)
							}
							n++
						}
					}
				})
				time.Sleep(50 * time.Millisecond)
				b.mu.Lock()
				b.moved = true
				b.mu.Unlock()
				time.Sleep(50 * time.Millisecond)
				b.Close(t.Context(), true)
				time.Sleep(time.Duration(seed) * 100 * time.Millisecond)
				c := newSide(&wire{to: a.Link}, 1<<20)
				ab.mu.Lock()
				ab.to = c.Link
				ab.mu.Unlock()
				c.Start()
				time.Sleep(2 * time.Second)
				close(stop)
				putting.Wait()
				time.Sleep(time.Second)
				first, _, _ := b.told()
				then, _, _ := c.told()
				all := append(first, then...)
				for i, v := range all {
					if v != uint64(i) {
						t.Fatalf("record %d is %d; %d were taken before", i, v, len(first))
					}
				}
				if _, _, lost := a.told(); lost > 0 || len(all) != int(n) || len(first) == 0 {
					t.Errorf("%d and %d of %d, lost %d times", len(first), len(then), n, lost)
				}
				a.close(t, c)
			})
		})
	}
}

func FuzzReceive(f *testing.F) {
	h := head{from: 1, stream: 1, seq: 1}
	b := make([]byte, headSize)
	h.put(b)
	f.Add(append(b, 3, 1, 2, 3))
	f.Fuzz(func(t *testing.T, b []byte) {
		l := New(Config{Silence: func() time.Duration { return time.Second }, Lost: func(time.Duration) {}, Up: func() {}, Bytes: func() int64 { return 1 << 20 }})
		if _, records, err := parse(b); err == nil {
			n := 0
			for r := Records(records); ; n++ {
				if _, ok := r.Next(); !ok {
					break
				}
			}
			if n == 0 && len(records) > 0 {
				t.Error("no record")
			}
		}
		_ = l.Receive(b)
		_ = l.Receive(b)
	})
}

func TestIdleLinkIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ab, ba := &wire{}, &wire{}
		a, b := pair(ab, ba)
		defer a.close(t, b)
		time.Sleep(time.Second)
		ab.set(false, true)
		ba.set(false, true)
		time.Sleep(10 * time.Minute)
		ab.mu.Lock()
		ba.mu.Lock()
		if frames := len(ab.held) + len(ba.held); frames > 0 || !a.Stats().Up {
			t.Errorf("%d frames, up: %t", frames, a.Stats().Up)
		}
		ab.mu.Unlock()
		ba.mu.Unlock()
		ab.set(false, false)
		ba.set(false, false)
		for i, idle := range []time.Duration{0, 24 * time.Hour} { // the second time, the sender must ask for the other clock
			time.Sleep(idle)
			a.Put(number(uint64(i), 8))
			synctest.Wait()
			if got, _, lost := b.told(); len(got) != i+1 || lost > 0 || i == 0 && a.Stats().Again > 0 {
				t.Errorf("got %v at once, with %+v", got, a.Stats())
			}
		}
		time.Sleep(time.Second)
		ab.set(true, false)
		a.Probe()
		time.Sleep(4 * time.Second)
		if _, _, lost := a.told(); lost != 1 {
			t.Error("a probe did not notice the cut")
		}
	})
}

func TestTimeoutRepeatsOneFrameUnlessMoreAreMissing(t *testing.T) {
	const frames = 10
	f := func(lost bool, againMin, againMax uint64) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			ab := &wire{}
			a, b := pair(ab, &wire{})
			defer a.close(t, b)
			time.Sleep(time.Second)
			ab.set(lost, !lost)
			for i := range uint64(frames) {
				a.Put(number(i, 60_000))
			}
			time.Sleep(time.Second)
			ab.set(false, false)
			time.Sleep(time.Second)
			got, _, failures := b.told()
			if s := a.Stats(); len(got) != frames || failures+int(s.Lost) > 0 || s.Again < againMin || s.Again > againMax {
				t.Errorf("frames lost %t: got %v, with %+v", lost, got, s)
			}
		})
	}
	f(false, 1, 3)
	f(true, frames, frames+3)
}
