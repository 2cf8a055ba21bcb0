//go:build integration

package probe

import (
	"context"
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func watchLocks(t *testing.T, c *child, o LockOptions, f func()) *LockReport {
	t.Helper()
	if o.By == "" {
		o.By = BySite
	}
	return watch(t, c, &o.Options, f, func(ctx context.Context, target *Target) (*LockReport, error) { return Locks(ctx, target, o) })
}

// TestLocksFindsKnownSites wants the target's three sites on top in every form
// that a program is delivered in, the number of the writer's waits that the
// block profile has, and nothing of a second process of the same program.
func TestLocksFindsKnownSites(t *testing.T) {
	allowed(t)
	f := func(name, cgo string, args ...string) {
		t.Run(name, func(t *testing.T) {
			path := build(t, cgo, args...)
			c, twin := start(t, path, "lock"), start(t, path, "lock")
			var want result
			var quiet *LockReport
			r := watchLocks(t, c, LockOptions{Go: true, Holders: true}, func() {
				quiet = watchLocks(t, twin, LockOptions{Go: true}, func() { want = c.work() })
			})
			inSync := slices.DeleteFunc(slices.Clone(r.Sites), func(s Site) bool { return s.Kind == KindRuntime })
			if len(inSync) < 3 {
				t.Fatalf("sites %+v", r.Sites)
			}
			for _, s := range inSync[:3] {
				switch fn := s.Stack.Site().Func; fn {
				case "main.hotSide", "main.readSide", "main.writeSide":
				default:
					t.Errorf("%s %s is among the first three", s.Kind, fn)
				}
			}
			near(t, "waits of the writer", float64(r.of("lock", "main.writeSide").Count), float64(want.Writers))
			hot := r.of("mutex", "main.hotSide")
			if hot.Count == 0 || hot.Total <= 0 || hot.P99 < hot.P50 || hot.Max < hot.P99 || r.of("rlock", "main.readSide").Count == 0 {
				t.Errorf("%+v", r.Sites)
			}
			if s := hot.Stack.Site(); !strings.HasSuffix(s.File, "main.go") || s.Line != hotLine(t) {
				t.Errorf("the mutex is taken at %+v, want line %d", s, hotLine(t))
			}
			if len(hot.Holders) == 0 || hot.Holders[0].Stack.Site().Func != "main.hotSide" {
				t.Errorf("held by %+v", hot.Holders)
			}
			if r.Lost.Total() != 0 || r.CostCPU <= 0 {
				t.Errorf("run %+v", r.Run)
			}
			if quiet.Hits != 0 || len(quiet.Sites) != 0 {
				t.Errorf("the quiet twin has %d hits", quiet.Hits)
			}
		})
	}
	f("normal", "0")
	f("stripped", "0", "-ldflags=-s -w")
	f("pie", "0", "-buildmode=pie")
	f("external pie", "1", "-buildmode=pie", "-ldflags=-linkmode=external")
	f("external", "1", "-ldflags=-linkmode=external -s -w")
}

// hotLine is the line of the target's source with hot.Lock().
func hotLine(t *testing.T) int {
	t.Helper()
	src, err := os.ReadFile("testdata/target/main.go")
	if err != nil {
		t.Fatal(err)
	}
	before, _, ok := strings.Cut(string(src), "hot.Lock()")
	if !ok {
		t.Fatal("the target has no hot lock")
	}
	return strings.Count(before, "\n") + 1
}

// TestHolders wants who keeps a lock for long before who takes it often, for a
// mutex, for readers that wait for a writer and for a writer that waits for them.
func TestHolders(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "hold")
	r := watchLocks(t, c, LockOptions{Go: true, Holders: true}, func() { c.work() })
	f := func(kind, site, holder string) {
		t.Helper()
		s := r.of(kind, site)
		if len(s.Holders) == 0 {
			t.Errorf("nobody holds up %s: %+v", site, s.Times)
			return
		}
		h := s.Holders[0]
		if h.Stack.Site().Func != holder || h.Total <= 0 || h.Total > r.Seconds || h.Max > h.Total {
			t.Errorf("%s is held up by %+v, want %s", site, s.Holders, holder)
		}
	}
	f("mutex", "main.oftenHeld", "main.longHeld")
	f("rlock", "main.reads", "main.writes")
	f("lock", "main.writes", "main.reads")
}

func TestLocksSplits(t *testing.T) {
	allowed(t)
	path := build(t, "0")
	f := func(by By, count func(*Site) uint64, least, most int) {
		t.Helper()
		c := start(t, path, "lock")
		r := watchLocks(t, c, LockOptions{Go: true, By: by}, func() { c.work() })
		parts := map[uint64]bool{}
		for _, s := range r.Sites {
			if s.Kind == "mutex" && s.Stack.Site().Func == "main.hotSide" {
				parts[count(&s)] = true
			}
		}
		if len(parts) < least || len(parts) > most || parts[0] {
			t.Errorf("by %s: %v", by, parts)
		}
	}
	f(ByLock, func(s *Site) uint64 { return s.Lock }, 1, 1)
	f(ByGoroutine, func(s *Site) uint64 { return s.Goroutine }, 2, 4)
}

func TestLocksMin(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "lock")
	r := watchLocks(t, c, LockOptions{Go: true, Min: time.Hour}, func() { c.work() })
	if r.Hits == 0 || len(r.Sites) != 0 {
		t.Errorf("%d hits, %+v", r.Hits, r.Sites)
	}
}

func TestLocksStillWaiting(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "sleep")
	r := watchLocks(t, c, LockOptions{Go: true}, func() { c.work() })
	if len(r.Waiting) != 1 {
		t.Fatalf("%+v", r.Waiting)
	}
	if w := r.Waiting[0]; w.Kind != "mutex" || len(w.Goroutines) != 3 || w.Goroutines[0] == 0 || w.Oldest <= 0 || w.Lock == 0 || w.Stack.Site().Func != "main.stuck" {
		t.Errorf("%+v", w)
	}
}

func TestKernelLocks(t *testing.T) {
	allowed(t)
	hostPIDs(t)
	if runtime.NumCPU() < 2 {
		t.Skip("threads contend in the kernel only where there are two processors")
	}
	c := start(t, build(t, "0"), "kernel")
	r := watchLocks(t, c, LockOptions{Kernel: true}, func() { c.work() })
	var all []string
	for _, s := range r.Sites {
		if !s.InKernel || len(s.Frames) == 0 && r.Lost.Stacks == 0 { // two stacks may want one place in the map
			t.Errorf("%+v", s)
			continue
		}
		if site := strings.Join(s.KernelSite(), " "); strings.Contains(site, "bpf_trace") {
			t.Errorf("a site is named after the probe: %s", site)
		}
		all = append(all, s.Kind+" "+strings.Join(s.Frames, "<")+" "+s.Stack.Site().Func)
	}
	if r.Kernel.Count == 0 || r.Go.Count != 0 || !strings.Contains(strings.Join(all, "\n"), "map") {
		t.Errorf("%d waits: %s", r.Kernel.Count, strings.Join(all, "\n"))
	}
}

// TestRuntimeLocks wants the line that uses a channel which many threads fight
// for, and idle threads left out.
func TestRuntimeLocks(t *testing.T) {
	allowed(t)
	if runtime.NumCPU() < 2 {
		t.Skip("threads sleep for locks of the runtime only where there are two processors")
	}
	c := start(t, build(t, "0"), "chan")
	var seen atomic.Bool // on a busy machine threads may only spin for a while
	o := LockOptions{Go: true, Look: func(r *LockReport) { seen.Store(r.of(KindRuntime, "main.say").Count > 0) }}
	o.Interval = 50 * time.Millisecond
	r := watchLocks(t, c, o, func() {
		until(t, "a thread that sleeps for the channel", func() bool {
			c.work()
			return seen.Load()
		})
	})
	var sum uint64
	for _, s := range r.Sites {
		if s.Kind == KindRuntime {
			sum += s.Count
		}
	}
	at := r.of(KindRuntime, "main.say")
	if at.Count == 0 || at.Total <= 0 || r.Runtime.Count != sum || len(at.Stack.RuntimeSite()) != 2 || at.Stack.RuntimeSite()[0] != "runtime.selectgo" {
		t.Errorf("%+v of %d", at, r.Runtime.Count)
	}
	if r.Runtime.Count > 2*at.Count+100 {
		t.Errorf("%d waits, and %d of them at the channel: %+v", r.Runtime.Count, at.Count, r.Sites)
	}
}

// TestPauses lets a probe that is dear pause, and wants it to count in several
// parts, each with waits of its own.
func TestPauses(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "lock")
	var worked time.Duration // at most, once
	over := make(chan struct{})
	checks := 0
	// The first check of the cost pauses the probe, and the second ends it, however slow the machine is.
	spent := func(watched time.Duration) time.Duration {
		checks++
		if checks == 2 {
			return time.Hour
		}
		return watched / 2
	}
	o := Options{MaxCPU: 0.3, Ending: func() { close(over) }, spent: spent}
	r := watchLocks(t, c, LockOptions{Go: true, Options: o}, func() {
		for {
			select {
			case <-over:
				return
			default:
				began := time.Now()
				c.work()
				worked = max(worked, time.Since(began))
			}
		}
	})
	if r.Parts != 2 || r.Watched >= r.Seconds || r.Watched < budgetMin.Seconds() || r.Go.Count == 0 || math.Abs(r.Watching()-0.5) > 0.01 {
		t.Errorf("%+v with %d waits", r.Run, r.Go.Count)
	}
	if r.Go.Max > worked.Seconds() {
		t.Errorf("a wait of %v s over a pause, the target works for %s at most", r.Go.Max, worked)
	}
	c.work()
}

// TestMaxCPUDetaches gives the probe a budget that nothing fits.
func TestMaxCPUDetaches(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "lock")
	r := watchLocks(t, c, LockOptions{Go: true, Options: Options{MaxCPU: 1e-9}}, func() { c.work() })
	if r.End != EndBudget || r.Seconds > 30 {
		t.Errorf("ended by %s after %v s", r.End, r.Seconds)
	}
	c.work()
}

// TestTargetEnds lets the process end while it is probed.
func TestTargetEnds(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "lock")
	r := watchLocks(t, c, LockOptions{Go: true, Options: Options{MaxCPU: 1}}, func() { c.work(); c.stop() })
	if r.End != EndExited || len(r.Sites) == 0 {
		t.Errorf("ended by %s with %d sites", r.End, len(r.Sites))
	}
}

// TestProbeKilled kills a probe and wants its target to live and its code to
// be what it was.
func TestProbeKilled(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "lock")
	target := c.find()
	site, err := target.Bin.Site("internal/sync.(*Mutex).lockSlow")
	if err != nil {
		t.Fatal(err)
	}
	original := entryCode(t, target, site)
	prober := exec.Command(os.Args[0], "-test.run=^TestHelperProbe$", "-test.v")
	prober.Env = append(os.Environ(), "PROBE_PID="+pid(c))
	out, err := prober.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := prober.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { prober.Process.Kill() }) // it was, or the test has ended
	await(t, out, "in place")
	if b := entryCode(t, target, site); b == original || !target.Bin.Matches(site.Entry, []byte(b)) {
		t.Errorf("the code holds %#x while it is probed", b)
	}
	c.work()
	if err := prober.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	prober.Wait()
	if !testwait.For(20 * time.Second).Every(5 * time.Millisecond).Reached(func() bool { return entryCode(t, target, site) == original }) {
		t.Fatalf("the code holds %#x after the probe was killed", entryCode(t, target, site))
	}
	c.work()
}
