package webhook

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// State says whether a Queue starts requests.
type State uint8

// The states.
const (
	Preparing State = iota // it takes the events of a predecessor, and sends nothing yet
	Serving
	Held    // a successor has been given the events; only the requests under way continue
	Closing // it sends what needs no pause
)

// Order is a protocol's rule for the events that wait: which of them go together, and which may overtake others.
// It returns a function that makes the next request and records its result, or else nil and the time after which it
// may have one. That time is 0 if only a call of Dispatch can bring one.
type Order func() (send func(), wait time.Duration)

// Queue limits and counts the events for one back end, and runs their requests. The events themselves belong to its
// Order. The Order and all methods but Report run under the lock that was given to NewQueue; a request runs without it.
type Queue struct {
	Stats

	ctx  context.Context
	lock sync.Locker
	next Order
	log  *slog.Logger

	state   State
	running int         // requests
	idle    sync.Cond   // signals the end of a request
	timer   *time.Timer // for the wait that the Order has asked for
}

// NewQueue returns an empty queue in the state Preparing. It starts no request once ctx is done.
func NewQueue(ctx context.Context, lock sync.Locker, next Order, log *slog.Logger) *Queue {
	return &Queue{Stats: newStats(), ctx: ctx, lock: lock, next: next, log: log, idle: sync.Cond{L: lock}}
}

// Fits reports whether an event keeps the queue within a limit.
func (q *Queue) Fits(bytes int, limit int64) bool { return q.Bytes+int64(bytes) <= limit }

// Enter records events that begin to wait. Settle records their end.
func (q *Queue) Enter(events uint32, bytes int) {
	q.Bytes += int64(bytes)
	q.Count(events, 0)
}

// State returns the current state.
func (q *Queue) State() State { return q.state }

// SetState changes the state, and starts the requests that the new state allows.
func (q *Queue) SetState(s State) {
	q.state = s
	q.Dispatch()
}

// Dispatch starts as many requests as the Order allows. Call it after a change that may allow one.
func (q *Queue) Dispatch() {
	for q.ctx.Err() == nil && (q.state == Serving || q.state == Closing) {
		send, wait := q.next()
		if send == nil {
			q.dispatchAfter(wait)
			return
		}
		q.running++
		go q.run(send) // ended by the sender's timeout, or by ctx
	}
}

func (q *Queue) dispatchAfter(wait time.Duration) {
	if q.timer != nil {
		q.timer.Stop()
		q.timer = nil
	}
	if wait > 0 {
		q.timer = q.After(wait, func() {})
	}
}

func (q *Queue) run(send func()) {
	send()
	q.lock.Lock()
	defer q.lock.Unlock()
	q.Dispatch()
	q.running--
	q.idle.Broadcast()
}

// After runs f under the lock once d has passed, and then calls Dispatch.
func (q *Queue) After(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		q.lock.Lock()
		defer q.lock.Unlock()
		f()
		q.Dispatch()
	})
}

// AwaitRequests returns when no request is running. It releases the lock meanwhile.
func (q *Queue) AwaitRequests() {
	for q.running > 0 {
		q.idle.Wait()
	}
}

// Report records the result of a request, and logs when the back end begins or ceases to fail. It takes the lock.
// to must hold no password.
func (q *Queue) Report(to string, f *Failure) {
	if f != nil && q.ctx.Err() != nil { // the node has canceled the request
		return
	}
	q.lock.Lock()
	wasFailing := q.Failing != ""
	q.Failing = ""
	if f != nil {
		q.Failing = f.Text
	}
	q.lock.Unlock()
	switch {
	case f != nil && !wasFailing:
		q.log.Warn("the back end is not accepting events; queueing them", "to", to, "err", f.Text)
	case f == nil && wasFailing:
		q.log.Info("the back end accepts events again", "to", to)
	}
}
