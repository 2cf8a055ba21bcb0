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

// Leave frees the places. It ignores a nil Window.
func (w *Window) Leave(places int64) {
	if w != nil {
		w.active.Add(-places)
	}
}

func (w *Window) full() bool {
	n := w.active.Load() + w.Streamed.Load()/PlaceBytes
	return n >= windowMin && n >= min(w.most, int64(windowPerCore*w.cpu.Cores())) && (w.strict || w.cpu.Busy())
}
