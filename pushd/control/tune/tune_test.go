package tune

import (
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// fake is a collector that writes down what it is told, and a node.
type fake struct {
	*Tuner
	t       *testing.T
	r       *knob.Registry
	told    []string // written by the tuner's goroutine, read while it waits
	backlog atomic.Int64
	heap    atomic.Int64
	level   slog.LevelVar
}

func newFake(t *testing.T) *fake {
	f := &fake{t: t, r: knob.NewRegistry()}
	f.Tuner = New(Config{Knobs: NewKnobs(f.r), Registry: f.r, Backlog: f.backlog.Load})
	f.TurnLevel(&f.level)
	f.gc = collector{
		scale:      func(percent int) int { return percent },
		after:      func(func()) {},
		setPercent: func(n int) int { f.told = append(f.told, fmt.Sprint("percent ", n)); return 0 },
		setLimit:   func(n int64) int64 { f.told = append(f.told, fmt.Sprint("limit ", n)); return 0 },
		heap:       f.heap.Load,
	}
	return f
}

// story runs a tuner on virtual time. expect says what the collector has been
// told since the last call, once the tuner has had a look.
func story(t *testing.T, tell func(f *fake, expect func(what string, want ...string))) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		defer f.Close()
		tell(f, func(what string, want ...string) {
			t.Helper()
			time.Sleep(2 * lookEvery)
			synctest.Wait()
			if !slices.Equal(f.told, want) {
				t.Errorf("%s: told %q, want %q", what, f.told, want)
			}
			f.told = nil
		})
	})
}

func (f *fake) set(settings ...string) {
	f.t.Helper()
	m := map[string]string{}
	for i := 0; i+1 < len(settings); i += 2 {
		m[settings[i]] = settings[i+1]
	}
	if _, err := f.r.SetMany(m, "test", ""); err != nil {
		f.t.Fatal(err)
	}
}

func TestTheCollectorObeys(t *testing.T) {
	story(t, func(f *fake, expect func(string, ...string)) {
		none := fmt.Sprint("limit ", math.MaxInt64)
		f.Start()
		expect("at the start", "percent 200", none)
		f.set("gc.percent", "400%")
		expect("turned", "percent 400")
		f.set("gc.memory_limit", "1GiB")
		expect("with a limit", fmt.Sprint("limit ", 1<<30))
		f.set("gc.memory_limit", "0")
		expect("without", none)
		f.set("log.level", "debug")
		expect("the log's level")
		if f.level.Level() != slog.LevelDebug {
			t.Errorf("level %s", f.level.Level())
		}
	})
}

func TestTheCollectorIsHeldBack(t *testing.T) {
	story(t, func(f *fake, expect func(string, ...string)) {
		f.Start()
		f.told = nil
		f.set("gc.memory_limit", "1GiB", "gc.hold_while_backlog", "1000")
		expect("nothing waits", fmt.Sprint("limit ", 1<<30))
		f.backlog.Store(1001)
		expect("much waits", "percent -1")
		if !f.Held() {
			t.Error("not held")
		}
		f.set("gc.percent", "300")
		expect("turned meanwhile")
		f.backlog.Store(600)
		expect("not yet half gone")
		f.backlog.Store(400)
		expect("half gone", "percent 300")
		f.backlog.Store(2000)
		expect("much again", "percent -1")
		f.heap.Store(970 << 20)
		expect("heap near the limit", "percent 300")
		f.heap.Store(800 << 20)
		expect("collected too little")
		f.heap.Store(100 << 20)
		expect("collected", "percent -1")
		f.set("gc.memory_limit", "0", "gc.hold_while_backlog", "0") // off without limit must never be
		expect("turned off", "percent 300", fmt.Sprint("limit ", math.MaxInt64))
		f.set("gc.memory_limit", "2GiB", "gc.hold_while_backlog", "1000")
		expect("turned on", fmt.Sprint("limit ", 2<<30), "percent -1")
		f.Close()
		expect("closed", "percent 300")
		f.set("gc.percent", "500")
		expect("closed long since")
	})
}

// While nothing is to be held back, nobody looks.
func TestOffLooksAtNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		looks := 0
		f.c.Backlog = func() int64 { looks++; return 0 }
		f.Start()
		defer f.Close()
		time.Sleep(time.Hour)
		synctest.Wait()
		if looks != 0 {
			t.Errorf("looked %d times", looks)
		}
	})
}

func TestRules(t *testing.T) {
	f := func(want string, settings ...string) {
		t.Helper()
		r := knob.NewRegistry()
		NewKnobs(r)
		m := map[string]string{}
		for i := 0; i+1 < len(settings); i += 2 {
			m[settings[i]] = settings[i+1]
		}
		if _, err := r.SetMany(m, "test", ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: %v, want %s", settings, err, want)
		}
	}
	f("set both", "gc.hold_while_backlog", "1000")
	f("nil", "gc.hold_while_backlog", "1000", "gc.memory_limit", "1GiB")
	f("at least 16MiB", "gc.memory_limit", "1MiB")
	f("nil", "gc.memory_limit", "16MiB")
	f("100000%", "gc.percent", "0")
}

func TestStartValues(t *testing.T) {
	f := func(gogc, gomemlimit, level, want string) {
		t.Helper()
		r := knob.NewRegistry()
		k := NewKnobs(r)
		err := SetStart(r, func(name string) string {
			return map[string]string{"GOGC": gogc, "GOMEMLIMIT": gomemlimit}[name]
		}, level)
		got := fmt.Sprintf("%d %d %s %v", k.Percent.Get(), k.Limit.Get(), levels()[k.LogLevel.Get()], err)
		if !strings.Contains(got, want) {
			t.Errorf("GOGC=%s GOMEMLIMIT=%s, level %s: %s, want %s", gogc, gomemlimit, level, got, want)
		}
	}
	f("", "", "", "200 0 info <nil>")
	f("400", "1GiB", "warn", fmt.Sprint("400 ", 1<<30, " warn <nil>"))
	f("off", "off", "debug", "100000 0 debug <nil>")
	f("much", "", "error", "200 0 error <nil>") // the runtime takes no notice either
	f("0", "", "info", "1 0 info <nil>")        // what Go allows does not stop the start
	f("-1", "", "info", "100000 0 info <nil>")
	f("200000", "", "info", "100000 0 info <nil>")
	f("", "1MiB", "info", "env GOMEMLIMIT")
	f("", "lots", "info", "env GOMEMLIMIT")
	f("", "", "loud", "config")
}

func TestProcessors(t *testing.T) {
	f := func(loops, cores, allowed, want int) {
		t.Helper()
		if got := Processors(loops, cores, allowed); got != want {
			t.Errorf("%d loops, %d cores of which %d are allowed: %d, want %d", loops, cores, allowed, got, want)
		}
	}
	f(0, 4, 4, 6)
	f(8, 4, 4, 10)
	f(0, 4, 2, 0) // a container with a quota
	f(8, 4, 2, 0)
}

func TestHold(t *testing.T) {
	f := func(held bool, backlog, heapPercent, from int64, want bool) {
		t.Helper()
		const limit = 1 << 30
		if got := hold(held, backlog, limit/100*heapPercent, from, limit); got != want {
			t.Errorf("held %v, %d waiting of %d, heap at %d%%: %v", held, backlog, from, heapPercent, got)
		}
	}
	f(false, 0, 10, 1000, false)
	f(false, 1000, 10, 1000, false)
	f(false, 1001, 10, 1000, true)
	f(true, 1001, 10, 1000, true)
	f(true, 500, 10, 1000, true)
	f(true, 499, 10, 1000, false) // less than half
	f(false, 5000, 69, 1000, true)
	f(false, 5000, 70, 1000, false) // too little room to begin
	f(true, 5000, 89, 1000, true)
	f(true, 5000, 90, 1000, false)
	f(true, 5000, 100, 1000, false)
	f(true, 5000, 10, 0, false) // turned off
	f(true, 1, 10, 1, true)
	f(true, 0, 10, 1, false)
	if hold(true, 5000, 0, 1000, 0) {
		t.Error("held without a limit")
	}
}

// TestTheHeapOfABurstIsReturnedOnce goes through seconds of a node: what is allocated
// in each, and how large the heap is then, in MB.
func TestTheHeapOfABurstIsReturnedOnce(t *testing.T) {
	var b burst
	var allocs uint64
	f := func(allocated, heap uint64, want bool) {
		t.Helper()
		allocs += allocated << 20
		if got := b.over(allocs, heap<<20); got != want {
			t.Errorf("%d MB allocated, a heap of %d MB: returned %t, want %t (%+v)", allocated, heap, got, want, b)
		}
	}
	f(1, 6, false)
	f(50, 20, false)
	f(50, 40, false)
	f(1, 40, true)
	b.kept = 30 << 20 // is live
	for range 5 {
		f(1, 31, false)
		f(1, 38, false)
	}
	b.kept = 60 << 20
	f(1, 74, false)
	f(1, 76, false)
	f(1, 77, true) // garbage that has built up slowly
	f(50, 90, false)
	f(1, 90, true)
	b.kept = 4 << 20 // most has gone
	f(1, 10, false)
	f(1, 14, false)
	f(1, 14, true)
}

func TestTheHeapOfABusyNodeIsReturnedAtIntervals(t *testing.T) {
	f := func(liveMB, allocatedKB uint64, want int) {
		t.Helper()
		var b burst
		seconds := 0
		for ; seconds < 1000 && !b.due(liveMB<<20, false); seconds++ {
			b.over(b.allocs+allocatedKB<<10, 0)
		}
		if seconds != want {
			t.Errorf("%d MB live and %d KB/s: returned after %d s, want %d", liveMB, allocatedKB, seconds, want)
		}
	}
	f(30, 4096, 10)
	f(900, 4096, 150)
	f(30, 64, 128)
	f(30, 0, 1000)
}

func TestASmallHeapMayGrowDuringABurst(t *testing.T) {
	story(t, func(f *fake, expect func(string, ...string)) {
		f.Start()
		expect("at the start", "percent 200", fmt.Sprint("limit ", int64(math.MaxInt64)))
		runtime.GC() // so that little is live
		f.Trim()     // all since the start of the test program may look like a burst
		f.Trim()
		synctest.Wait()
		f.told = nil
		var kept []byte
		for range 64 {
			kept = make([]byte, 1<<20)
		}
		runtime.KeepAlive(kept)
		f.Trim()
		expect("much was allocated", "percent 800")
		f.Trim()
		expect("it was a burst", "percent 200")
	})
}
