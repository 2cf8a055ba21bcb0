package prom

import (
	"os"
	"strings"
	"testing"
	"time"
)

// Every number of the table exists in this runtime: a name that is gone would
// otherwise be 0 for ever.
func TestRuntimeNamesExist(t *testing.T) {
	g := ReadGo()
	for _, n := range append(GoNumbers(), GoNumber{Of: gcIdle + " " + gcPaused}) {
		for name := range strings.FieldsSeq(n.Of) {
			if _, ok := g.values[name]; !ok {
				t.Errorf("this runtime has no %s", name)
			}
		}
	}
	if g.Pauses == nil || g.Sched == nil {
		t.Errorf("histograms are missing: %v, %v", g.Pauses, g.Sched)
	}
}

func TestCollectorsShare(t *testing.T) {
	at := func(gc, assist float64) *Go {
		return &Go{values: map[string]float64{collecting: gc, assisting: assist}}
	}
	if all, helpers := at(2, 2).Collected(at(0, 1), 4); all != 0.5 || helpers != 0.25 {
		t.Errorf("%v of the CPU, %v by helpers, want 2 and 1 of 4 s", all, helpers)
	}
	p := New(new(Floor))
	p.Go(at(2, 2))
	if want := "\ngo_gc_cpu_seconds_total 2\n"; !strings.Contains(string(p.Bytes()), want) {
		t.Errorf("the page lacks %q", want)
	}
}

func TestLabelsAreEscaped(t *testing.T) {
	if got, want := Series("a", "x", "1\"2\\3\n4", "y", "z"), `a{x="1\"2\\3\n4",y="z"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Each runtime metric must be written under the type that its name says.
func TestRuntimePage(t *testing.T) {
	p := New(new(Floor))
	p.Runtime()
	text := string(p.Bytes())
	for _, want := range []string{"# TYPE go_gc_cycles_total counter\ngo_gc_cycles_total ", "# TYPE go_threads gauge\ngo_threads ",
		"# TYPE go_sched_latencies_seconds histogram\ngo_sched_latencies_seconds_bucket{le="} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

// Before Linux 6.2 the directory of descriptors has no size; that of their
// details never had one.
func TestDescriptorsOfAnOlderKernel(t *testing.T) {
	f := FDs{dir: "/proc/self/fdinfo"}
	before := f.Open(100)
	if before < 3 {
		t.Fatalf("%d descriptors", before)
	}
	if f.next = time.Now().Add(time.Hour); f.Open(150) != before+50 {
		t.Errorf("50 connections more are %d descriptors, then %d", before, f.Open(150))
	}
	f.next = time.Time{}
	files := []*os.File{}
	for range 20 {
		file, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		files = append(files, file)
	}
	if now := f.Open(100); now < before+int64(len(files))-5 { // others may have closed some
		t.Errorf("%d descriptors, then %d with %d files more", before, now, len(files))
	}
}
