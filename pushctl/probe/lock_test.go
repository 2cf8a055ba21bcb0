package probe

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/probe/gobin"
)

// of returns the waits of one kind at a place.
func (r *LockReport) of(kind, fn string) *Site {
	for i, s := range r.Sites {
		if s.Kind == kind && s.Stack.Site().Func == fn {
			return &r.Sites[i]
		}
	}
	return &Site{}
}

func TestRuntimeSite(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		var s Stack
		for _, fn := range strings.Fields(in) {
			s = append(s, gobin.Frame{Func: fn})
		}
		if got := strings.Join(s.RuntimeSite(), " ← "); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
	f("runtime.semasleep runtime.lock2 runtime.chansend main.f main.main", "runtime.chansend ← main.f")
	f("runtime.semasleep runtime.lock2 runtime.findRunnable runtime.schedule runtime.mcall", "runtime.findRunnable")
	f("runtime.semasleep runtime.lock2 runtime.systemstack runtime.(*mheap).alloc runtime.mallocgc a.g", "runtime.(*mheap).alloc ← a.g")
	f("runtime.semasleep runtime.lock2", "runtime.semasleep")
	f("", "unknown")
}

func TestPauseTimes(t *testing.T) {
	noon := time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)
	at := func(s int) time.Time { return noon.Add(time.Duration(s) * time.Second) }
	var p pauses
	f := func(now, want int) {
		t.Helper()
		if got := p.watched(at(now)); got != time.Duration(want)*time.Second {
			t.Errorf("after %d s: %s, want %d", now, got, want)
		}
	}
	p.start(noon)
	f(2, 2)
	p.stop(at(3))
	f(7, 3)
	p.start(at(8))
	f(9, 4)
	p.stop(at(10))
	p.stop(at(11)) // at the end, also of a pause
	f(20, 5)
	if p.parts != 2 {
		t.Errorf("%d parts", p.parts)
	}
}

func TestGroup(t *testing.T) {
	at := func(fn string, line int) Stack {
		return Stack{{Func: "internal/sync.(*Mutex).lockSlow", Line: 1}, {Func: "sync.(*Mutex).Lock", Line: 2}, {Func: fn, Line: line}}
	}
	waits := func(ns ...uint64) Waits {
		var w Waits
		for _, v := range ns {
			w.Record(v)
		}
		return w
	}
	all := []counted{
		{kind: kindMutex, part: 1, stack: at("a.f", 10), waits: waits(1000, 2000)},
		{kind: kindMutex, part: 2, stack: at("a.f", 10), waits: waits(3000)},
		{kind: kindRLock, part: 3, stack: at("a.g", 20), waits: waits(10_000)},
		{kind: kindHolder, part: 1, stack: at("a.h", 30), waits: waits(5000)},
		{kind: kindHolder, part: 2, stack: at("a.i", 40), waits: waits(1000, 2000)},
		{kind: kindHolder, part: 9, stack: at("a.j", 50), waits: waits(9000)},
	}
	sites := group(all, &LockOptions{By: BySite, Holders: true})
	if len(sites) != 2 || sites[0].Kind != "rlock" || sites[1].Count != 3 || sites[1].Total != 6e-6 {
		t.Fatalf("%+v", sites)
	}
	if h := sites[1].Holders; len(h) != 2 || h[0].Count != 1 || h[0].Total != 5e-6 || h[0].Stack.Site() != (gobin.Frame{Func: "a.h", Line: 30}) || h[1].Count != 2 {
		t.Errorf("holders %+v", h)
	}
	if len(sites[0].Holders) != 0 {
		t.Errorf("holders of another lock %+v", sites[0].Holders)
	}
	if n := len(group(all, &LockOptions{By: ByLock})); n != 3 {
		t.Errorf("%d by lock", n)
	}
}

func TestKernelSite(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		if got := strings.Join(kernelSite(strings.Fields(in)), " "); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
	f("__pv_queued_spin_lock_slowpath _raw_spin_lock try_to_wake_up wake_up_q futex_wake do_futex", "try_to_wake_up wake_up_q futex_wake")
	f("rwsem_down_write_slowpath down_write_killable vm_mmap_pgoff", "vm_mmap_pgoff")
	f("_raw_spin_lock", "_raw_spin_lock")
	f("", "")
}

func TestKernelNames(t *testing.T) {
	ks, err := readSymbols(strings.NewReader("ffffffff81000100 T second\nffffffff81000000 t first\nffffffff81000180 D data\n"))
	if err != nil {
		t.Fatal(err)
	}
	f := func(addr uint64, want string) {
		t.Helper()
		if got := ks.name(addr); got != want {
			t.Errorf("%#x is %s, want %s", addr, got, want)
		}
	}
	f(0xffffffff81000000, "first")
	f(0xffffffff810000ff, "first")
	f(0xffffffff810001ff, "second")
	f(0x10, "unknown")
	if _, err := readSymbols(strings.NewReader("0000000000000000 T hidden\n")); err == nil || !strings.Contains(err.Error(), "CAP_SYSLOG") {
		t.Errorf("hidden names: %v", err)
	}
}
