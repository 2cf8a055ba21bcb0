package prom

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// The runtime's account of garbage collection. It measures how long the collector held a processor, not CPU time.
const (
	collecting = "/cpu/classes/gc/total:cpu-seconds"
	assisting  = "/cpu/classes/gc/mark/assist:cpu-seconds"
	gcIdle     = "/cpu/classes/gc/mark/idle:cpu-seconds" // marking on a processor that nothing else wanted
	gcPaused   = "/cpu/classes/gc/pause:cpu-seconds"     // the pauses times GOMAXPROCS, although stopped threads use no CPU
)

// collectorTime converts the runtime's account into CPU time. A thread keeps its processor while it waits for a core
// or is throttled by a quota, so only the share of the time in which the threads really ran is counted.
type collectorTime struct {
	sync.Mutex
	held, heldAssisting float64 // the runtime's account at the last conversion
	ran, waited         float64 // the kernel's account of the threads at that time
	cpu, cpuAssisting   float64
}

// ownCollector is shared by all readers, so that they report the same counter.
var ownCollector collectorTime

// convert replaces the values of collecting and assisting by CPU seconds. The runtime updates them when a cycle ends,
// and only then is schedule called.
func (c *collectorTime) convert(values map[string]float64, schedule func() (ran, waited float64)) {
	if held := values[collecting] - values[gcIdle] - values[gcPaused]; held > c.held {
		ran, waited := schedule()
		running := 1.0
		if ran > c.ran && waited > c.waited { // the sums fall when a thread exits
			running = (ran - c.ran) / (ran - c.ran + waited - c.waited)
		}
		c.cpu += running * (held - c.held)
		c.cpuAssisting += running * (values[assisting] - c.heldAssisting)
		c.held, c.heldAssisting, c.ran, c.waited = held, values[assisting], ran, waited
	}
	values[collecting], values[assisting] = c.cpu, c.cpuAssisting
}

// ownSchedule returns the seconds that this process's threads have run, and have waited to run.
func ownSchedule() (ran, waited float64) {
	threads, _ := procfs.Host().Self().Threads() // without them, the runtime's account is all that there is
	for _, thread := range threads {
		r, w, _ := thread.Schedule()
		ran, waited = ran+r, waited+w
	}
	return ran, waited
}
