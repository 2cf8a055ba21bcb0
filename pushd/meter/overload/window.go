package overload

import (
	"context"
	"sync/atomic"
	"time"
)

// The size of a Window is about the publishes that a fleet completes in 300 ms.
const (
	windowPerCore = 2560
	windowMin     = 256
	// PlaceBytes of data take one place.
	PlaceBytes = 4 << 10
	// windowPause lets the places of several calls become free, so that the next calls share their writes.
	windowPause = 2 * time.Millisecond

	// After heavyPatience, a heavy call keeps waiting only if all waiting heavy calls can enter within heavyDrain.
	heavyPatience = 5 * time.Second
	heavyDrain    = 3 * heavyPatience
)

// Window limits the calls in progress while the CPU is busy. The excess then waits here, where a Queue can see it
// and it can still be refused, and not in the links between nodes. With CPU time to spare there is no limit,
// because the calls are then waiting for a slow or distant receiver. Its methods may be called from any goroutine.
type Window struct {
	// Streamed is the size of the streamed messages without an outcome. They take places too, but no call waits
	// for them.
	Streamed atomic.Int64

	cpu    *CPU
	most   int64
	strict bool
	active atomic.Int64
	first  chan struct{} // held by the call that has waited longest

	heavyWaiting, heavyEntered atomic.Int64 // places
	gaveUp                     atomic.Int64 // heavy calls
}

// NewWindow returns a Window with at most so many places, however many cores there are.
func NewWindow(cpu *CPU, most int64) *Window {
	return &Window{cpu: cpu, most: most, first: make(chan struct{}, 1)}
}

// NewStrictWindow is NewWindow for a receiver that all callers share. Its limit also holds with CPU time to spare.
func NewStrictWindow(cpu *CPU, most int64) *Window {
	w := NewWindow(cpu, most)
	w.strict = true
	return w
}

// Enter waits until the window is not full, and takes a number of places. Leave must follow, unless it returns the error of ctx.
func (w *Window) Enter(ctx context.Context, places int64) error {
	if len(w.first) > 0 || w.full() {
		select {
		case w.first <- struct{}{}:
			defer func() { <-w.first }()
		case <-ctx.Done():
			return ctx.Err()
		}
		for w.full() {
			if err := ctx.Err(); err != nil {
				return err
			}
			time.Sleep(windowPause)
		}
	}
	w.active.Add(places)
	return nil
}

// EnterHeavy is Enter for a call that takes several places. A few such calls are no crowd for a Queue, but can be
// minutes of work. It lets a burst pass, and returns false in a flood or when ctx ends.
func (w *Window) EnterHeavy(ctx context.Context, places int64) bool {
	ctx, cancel := context.WithTimeout(ctx, heavyPatience+heavyDrain)
	defer cancel()
	w.heavyWaiting.Add(places)
	defer w.heavyWaiting.Add(-places)
	entered, gaveUp := w.heavyEntered.Load(), w.gaveUp.Load()
	review := time.AfterFunc(heavyPatience, func() {
		capacity := (w.heavyEntered.Load() - entered) * int64(heavyDrain/heavyPatience)
		if w.heavyWaiting.Load() > capacity || w.gaveUp.Load() > gaveUp { // the calls that gave up will be retried
			w.gaveUp.Add(1)
			cancel()
		}
	})
	defer review.Stop()
	if w.Enter(ctx, places) != nil {
		return false
	}
	w.heavyEntered.Add(places)
	return true
}

// Leave frees the places. It ignores a nil Window.
func (w *Window) Leave(places int64) {
	if w != nil {
		w.active.Add(-places)
	}
}

// Size returns the number of places.
func (w *Window) Size() int64 { return max(windowMin, min(w.most, int64(windowPerCore*w.cpu.Cores()))) }

func (w *Window) full() bool {
	n := w.active.Load() + w.Streamed.Load()/PlaceBytes
	return n >= windowMin && n >= w.Size() && (w.strict || w.cpu.Busy())
}
