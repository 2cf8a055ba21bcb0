package prom

import (
	"runtime/metrics"
	"strings"

	"github.com/pushfleet/pushfleet/internal/metrics/hist"
)

// GoNumber is one number of the Go runtime: Metric is its name on pages, the
// one that dashboards of Go programs know, Record that in a node's records.
// Either may be missing.
type GoNumber struct {
	Metric, Record, Unit, Kind, Help string
	// Of lists the runtime's metrics whose sum is this number, separated by spaces.
	Of string
}

const (
	waiting = "/sync/mutex/wait/total:seconds"

	cycles      = "/gc/cycles/total:gc-cycles"
	goroutines  = "/sched/goroutines:goroutines"
	heapObjects = "/memory/classes/heap/objects:bytes"
)

// GoNumbers lists them.
func GoNumbers() []GoNumber {
	const (
		gauge, counter = "gauge", "counter"
		heap           = "/memory/classes/heap/"
		objects, tiny  = "/gc/heap/allocs:objects", "/gc/heap/tiny/allocs:objects"
	)
	return []GoNumber{
		{"go_threads", "go.threads", "", gauge, "OS threads created by the Go runtime.", "/sched/threads/total:threads"},
		{"go_gomaxprocs", "", "", gauge, "Maximum threads that can run Go code at the same time (GOMAXPROCS).", "/sched/gomaxprocs:threads"},
		{"", "go.goroutines", "", gauge, "Goroutines.", goroutines},
		{"go_gc_cycles_total", "go.gc_cycles", "", counter, "Completed garbage collection cycles.", cycles},
		{"go_gc_cpu_seconds_total", "go.gc_cpu", "%", counter, "Estimated CPU time spent on garbage collection; updated at the end of each cycle.", collecting},
		{"go_gc_mark_assist_cpu_seconds_total", "go.gc_assist", "%", counter, "Estimated CPU time that allocating goroutines spent on GC assists.", assisting},
		{"go_mutex_wait_seconds_total", "go.lock_wait", "%", counter, "Total time that goroutines waited for locks.", waiting},
		{"go_memlimit_bytes", "", "B", gauge, "GOMEMLIMIT.", "/gc/gomemlimit:bytes"},
		{"go_memstats_alloc_bytes_total", "go.allocated", "B", counter, "Bytes allocated on the heap.", "/gc/heap/allocs:bytes"},
		{"go_memstats_mallocs_total", "go.allocations", "", counter, "Objects allocated on the heap.", objects + " " + tiny},
		{"go_memstats_frees_total", "", "", counter, "Objects freed.", "/gc/heap/frees:objects " + tiny},
		{"go_memstats_heap_alloc_bytes", "go.heap", "B", gauge, "Size of the objects on the heap, including dead objects that are not yet swept.", heapObjects},
		{"", "go.heap_live", "B", gauge, "Size of the live heap after the last garbage collection.", "/gc/heap/live:bytes"},
		{"go_memstats_heap_objects", "", "", gauge, "Objects on the heap.", "/gc/heap/objects:objects"},
		{"go_memstats_heap_inuse_bytes", "", "B", gauge, "Bytes of spans in use.", heapObjects + " " + heap + "unused:bytes"},
		{"go_memstats_heap_idle_bytes", "", "B", gauge, "Heap bytes that are not in use.", heap + "free:bytes " + heap + "released:bytes"},
		{"go_memstats_heap_released_bytes", "", "B", gauge, "Heap bytes returned to the operating system.", heap + "released:bytes"},
		{"go_memstats_stack_inuse_bytes", "go.stacks", "B", gauge, "Bytes used by stacks.", heap + "stacks:bytes"},
		{"go_memstats_next_gc_bytes", "go.heap_goal", "B", gauge, "Target heap size of the next garbage collection.", "/gc/heap/goal:bytes"},
		{"go_memstats_sys_bytes", "go.memory", "B", gauge, "Bytes mapped by the Go runtime.", "/memory/classes/total:bytes"},
	}
}

// The runtime's histograms, by their own names.
const (
	gcPauses   = "/sched/pauses/total/gc:seconds"
	schedWaits = "/sched/latencies:seconds"
)

// Go is what the runtime has counted until a moment.
type Go struct {
	values map[string]float64
	// Pauses are stops of the program by garbage collection, Sched waits of
	// goroutines for a processor.
	Pauses, Sched *hist.Spans
}

// ReadGo reads all numbers at once. Unlike ReadMemStats that stops nothing, and
// unlike the library's WriteProcessMetrics it does not walk /proc/self/fd, which
// takes long with very many connections.
func ReadGo() *Go {
	ownCollector.Lock() // readings must be converted in the order in which they were taken
	defer ownCollector.Unlock()
	g := &Go{values: map[string]float64{}}
	samples := []metrics.Sample{{Name: gcPauses}, {Name: schedWaits}, {Name: gcIdle}, {Name: gcPaused}}
	for _, n := range GoNumbers() {
		for name := range strings.FieldsSeq(n.Of) {
			samples = append(samples, metrics.Sample{Name: name})
		}
	}
	metrics.Read(samples)
	for _, s := range samples[2:] {
		switch s.Value.Kind() { // others are numbers that this runtime does not have
		case metrics.KindUint64:
			g.values[s.Name] = float64(s.Value.Uint64())
		case metrics.KindFloat64:
			g.values[s.Name] = s.Value.Float64()
		}
	}
	ownCollector.convert(g.values, ownSchedule)
	g.Pauses, g.Sched = hist.SpansOf(samples[0].Value), hist.SpansOf(samples[1].Value)
	return g
}

// ReadSched reads Sched only.
func ReadSched() *hist.Spans {
	s := []metrics.Sample{{Name: schedWaits}}
	metrics.Read(s)
	return hist.SpansOf(s[0].Value)
}

// Number adds up what the row Of of a GoNumber names.
func (g *Go) Number(of string) (sum float64) {
	for name := range strings.FieldsSeq(of) {
		sum += g.values[name]
	}
	return sum
}

// LockWait is time that goroutines waited for locks, in seconds.
func (g *Go) LockWait() float64 { return g.Number(waiting) }

// Cycles are the collections, Goroutines those that there are, Heap the bytes of
// objects.
func (g *Go) Cycles() float64     { return g.Number(cycles) }
func (g *Go) Goroutines() float64 { return g.Number(goroutines) }
func (g *Go) Heap() float64       { return g.Number(heapObjects) }

// Collected is the share (0…1) of garbage collection, and the part of it by
// goroutines that had to help, in the CPU seconds that the process took after an
// earlier look. There is one such figure: whoever is asked says the same. (The
// runtime's own account of what computes has all the time of a processor that a
// goroutine holds, also in system calls.)
func (g *Go) Collected(before *Go, cpu float64) (all, helpers float64) {
	if cpu <= 0 {
		return 0, 0
	}
	share := func(of string) float64 { return (g.Number(of) - before.Number(of)) / cpu }
	return share(collecting), share(assisting)
}

// Runtime writes what the Go runtime tells now: go_gc…, go_sched…, go_memstats….
func (p *Page) Runtime() { p.Go(ReadGo()) }

// Go writes what the Go runtime has told.
func (p *Page) Go(g *Go) {
	for _, n := range GoNumbers() {
		switch {
		case n.Metric == "":
		case n.Kind == "counter":
			p.Counter(n.Metric, n.Help, g.Number(n.Of))
		default:
			p.Gauge(n.Metric, n.Help, g.Number(n.Of))
		}
	}
	bounds := append([]float64{1e-6, 2.5e-6, 5e-6}, hist.LatencyBounds()...)
	const note = "; the sum is estimated from the runtime's buckets."
	p.Histogram("go_gc_pauses_seconds", "Duration of stop-the-world pauses for garbage collection"+note, g.Pauses, bounds)
	p.Histogram("go_sched_latencies_seconds", "Time that runnable goroutines waited for a CPU"+note, g.Sched, bounds)
}

// GCSeconds is the estimated CPU time of garbage collection.
func (g *Go) GCSeconds() float64 { return g.Number(collecting) }
