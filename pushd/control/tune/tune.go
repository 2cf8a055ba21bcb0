// Package tune turns what belongs to the process as a whole: the garbage
// collector and the level of the log.
//
// Of the collector there is one per process. Two nodes in one process each set
// it when they start and when one of their knobs changes: the last one wins.
package tune

import (
	"log/slog"
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

// Config is what a Tuner needs.
type Config struct {
	Knobs    Knobs
	Registry *knob.Registry // that declared them
	// Backlog is the number of messages waiting on the node; it is asked every
	// 50 ms while gc.hold_while_backlog is on.
	Backlog func() int64
	CPU     *overload.CPU // may be nil
}

// Tuner obeys the knobs from Start to Close.
type Tuner struct {
	c      Config
	gc     collector
	turned chan struct{}
	stop   chan struct{}
	once   sync.Once
	done   sync.WaitGroup

	level *slog.LevelVar // what log.level turns; nil turns nothing
	held  atomic.Bool

	burst burst       // owned by who trims
	hasty atomic.Bool // much is allocated in a small heap

	// Owned by the goroutine.
	percent int   // as set last
	limit   int64 // likewise
}

// collector is the runtime's.
type collector struct {
	setPercent func(int) int
	setLimit   func(int64) int64
	heap       func() int64          // bytes of objects
	scale      func(percent int) int // see ScaledPercent
	after      func(func())          // see afterCollection
}

// unset is no percentage and no limit that anybody could ask for.
const unset = math.MinInt32

// percentOff is what the runtime calls no collection but for the limit.
const percentOff = -1

// New makes a Tuner.
func New(c Config) *Tuner {
	return &Tuner{c: c, turned: make(chan struct{}, 1), stop: make(chan struct{}), percent: unset, limit: unset,
		gc: collector{debug.SetGCPercent, debug.SetMemoryLimit, heapBytes, ScaledPercent, afterCollection}}
}

// TurnLevel has log.level set v, now and when it changes. Call it before Start.
func (t *Tuner) TurnLevel(v *slog.LevelVar) {
	t.level = v
	v.Set(levelOf(t.c.Knobs.LogLevel.Get()))
}

// Start puts the knobs in force, and their changes until Close.
func (t *Tuner) Start() {
	t.apply()
	for _, name := range []string{t.c.Knobs.Percent.Name(), t.c.Knobs.Limit.Name(), t.c.Knobs.Hold.Name(), t.c.Knobs.LogLevel.Name()} {
		t.c.Registry.OnChange(name, func(knob.State) { t.turn() })
	}
	t.turnAfterCollections()
	t.done.Go(t.run) // ended by Close
}

// turn has what has changed put in force.
func (t *Tuner) turn() {
	select {
	case t.turned <- struct{}{}:
	default: // the goroutine has yet to look, and will see this change too
	}
}

// Close ends obeying. A collector that is held back is let go.
func (t *Tuner) Close() {
	t.once.Do(func() { close(t.stop) })
	t.done.Wait()
	if t.held.Swap(false) {
		t.gc.setPercent(int(t.c.Knobs.Percent.Get()))
	}
}

// Held tells whether garbage collection is held back now.
func (t *Tuner) Held() bool { return t.held.Load() }

// run applies on a goroutine of its own: the runtime finishes a collection
// under way before it takes a setting, and who turns a knob should not wait.
func (t *Tuner) run() {
	for {
		var due <-chan time.Time
		if t.c.Knobs.Hold.Get() > 0 {
			due = time.After(lookEvery)
		}
		select {
		case <-t.stop:
			return
		case <-t.turned:
		case <-due:
		}
		t.apply()
	}
}

func (t *Tuner) apply() {
	k := &t.c.Knobs
	if t.level != nil {
		t.level.Set(levelOf(k.LogLevel.Get()))
	}
	limit, from := k.Limit.Get(), k.Hold.Get()
	held := from > 0 && hold(t.held.Load(), t.c.Backlog(), t.gc.heap(), from, limit)
	t.held.Store(held)
	percent := int(k.Percent.Get())
	switch {
	case held:
		percent = percentOff
	case t.hasty.Load():
		percent *= hastyTimes
	default:
		percent = t.gc.scale(percent)
	}
	if limit == 0 {
		limit = math.MaxInt64
	}
	t.set(percent, limit)
}

// set never leaves the collector off without a limit, not for a moment.
func (t *Tuner) set(percent int, limit int64) {
	if percent != percentOff {
		t.setPercent(percent)
	}
	if limit != t.limit {
		t.gc.setLimit(limit)
		t.limit = limit
	}
	t.setPercent(percent)
}

func (t *Tuner) setPercent(percent int) {
	if percent != t.percent {
		t.gc.setPercent(percent)
		t.percent = percent
	}
}

func levelOf(i int) slog.Level {
	return [...]slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError}[i]
}

func heapBytes() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64())
}

// Shares of the memory limit between which holding the collector back ends and
// may begin again: in between lies what a collection frees, or holding would
// flicker.
const (
	heapHigh = 90 // percent
	heapLow  = 70
)

// hold tells whether the collector is to be held back, held that it is now.
// backlog is in messages, heap in bytes; from is gc.hold_while_backlog and
// limit gc.memory_limit.
func hold(held bool, backlog, heap, from, limit int64) bool {
	switch {
	case from == 0 || limit == 0 || heap >= limit/100*heapHigh:
		return false
	case held:
		return 2*backlog >= from
	}
	return backlog > from && heap < limit/100*heapLow
}

// A small heap in which much is allocated is collected many times a second, as during
// a storm of handshakes: each leaves 46 KB. It may then grow by hastyTimes as much.
const (
	hastyTimes  = 4
	hastyAllocs = 32 << 20 // bytes in a second from which on that pays
	hastyLive   = 8 << 20  // bytes that are live up to which it takes little memory
)

// burst remembers what the heap was like when it was returned last.
type burst struct {
	allocs uint64 // bytes allocated since the start
	kept   uint64 // bytes of heap that returning it has left
	high   bool   // the heap was large a second ago

	seconds uint64 // since the heap was returned
	garbage uint64 // bytes allocated since then
}

// bigHeap is garbage worth returning: a burst of handshakes leaves some 3 KB
// each. quietAllocs is what a program allocates in a second when no burst is on:
// that many bytes are 1000 messages to clients with TLS, or 50 handshakes.
const (
	bigHeap     = 8 << 20
	quietAllocs = 2 << 20
)

// over tells that a burst has ended whose heap is worth returning: it is a quarter larger than what stayed
// last time. With a wider margin, a quiet node with a store doubles its memory, because the pooled buffers of NATS
// outlive a collection and raise the next goal. Ask each second, with all that was allocated so far.
func (b *burst) over(allocs, heap uint64) bool {
	quiet := allocs-b.allocs < quietAllocs
	b.seconds, b.garbage = b.seconds+1, b.garbage+allocs-b.allocs
	b.allocs, b.kept = allocs, min(b.kept, heap)
	was := b.high
	b.high = heap > b.kept+max(b.kept/4, bigHeap)
	return was && b.high && quiet
}

// A node with many users is never quiet, and its heap would stay at three times the live bytes. So the heap is also
// returned at intervals, each of which is long enough that a collection takes about 0.5 % of a core.
const (
	trimSecondsMin = 10
	liveEachSecond = 6 << 20
)

// due reports whether such an interval has ended, and has left enough garbage. A busy process waits longer.
func (b *burst) due(live uint64, busy bool) bool {
	interval := max(trimSecondsMin, live/liveEachSecond)
	if busy {
		interval *= 4
	}
	return b.seconds >= interval && b.garbage >= bigHeap
}

// Trim lets a small heap grow during a burst, and returns it to the machine when that
// has ended, and at intervals. Call it each second, from one goroutine.
func (t *Tuner) Trim() {
	busy := t.c.CPU.Busy() // with a small CPU quota, even an overloaded node allocates so little that it seems quiet
	if t.Held() {
		return
	}
	allocs, live, heap := heapInUse()
	refills := allocs-t.burst.allocs >= hastyAllocs // a returned heap would be back within seconds
	if hasty := refills && live <= hastyLive; t.hasty.Swap(hasty) != hasty {
		t.turn()
	}
	ended := t.burst.over(allocs, heap)
	if ended && !busy || t.burst.due(live, busy) && !refills && t.c.Knobs.Percent.IsDefault() {
		debug.FreeOSMemory()
		_, _, t.burst.kept = heapInUse()
		t.burst.seconds, t.burst.garbage = 0, 0
	}
}

// heapInUse is all that was allocated since the start, what was live at the last
// collection, and what the heap takes of the machine now, in bytes.
func heapInUse() (allocs, live, heap uint64) {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64() + s[3].Value.Uint64() + s[4].Value.Uint64()
}
