package httpconn

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// A request waits for memory for waitMin, plus waitStep for each request ahead of it. Without that step, a large
// crowd that retries would use all CPU time for its refusals.
const (
	waitMin  = 3 * time.Second
	waitStep = time.Millisecond
	waitMax  = 5 * time.Second
)

// ErrBusy is the error of a request body for which there is no memory or no time. The handler should ask the client to retry.
var ErrBusy = errors.New("the node is overloaded: too many large or pipelined requests are in progress; retry later")

// Uploads limits the memory for the bodies of publish requests. One caller may use three quarters of it, so a flood
// waits in its own queue.
type Uploads struct {
	all       pool
	callerMax int64

	mu      sync.Mutex
	callers map[callerKey]*caller
}

// callerKey includes the path, which may name an application. The token is not verified yet.
type callerKey struct{ path, authorization string }

type caller struct {
	pool
	key      callerKey
	requests int // under Uploads.mu
}

type pool struct {
	bytes   *semaphore.Weighted
	waiting atomic.Int64
}

// acquire returns false if the wait, counted from began, takes too long.
func (p *pool) acquire(bytes int64, began time.Time) bool {
	if p.bytes.TryAcquire(bytes) {
		return true
	}
	ahead := p.waiting.Add(1) - 1
	defer p.waiting.Add(-1)
	ctx, cancel := context.WithDeadline(context.Background(), began.Add(min(waitMin+time.Duration(ahead)*waitStep, waitMax)))
	defer cancel()
	return p.bytes.Acquire(ctx, bytes) == nil
}

// NewUploads returns a limit in bytes.
func NewUploads(bytes int64) *Uploads {
	return &Uploads{all: pool{bytes: semaphore.NewWeighted(bytes)}, callerMax: bytes * 3 / 4, callers: map[callerKey]*caller{}}
}

func (u *Uploads) join(key callerKey) *caller {
	u.mu.Lock()
	defer u.mu.Unlock()
	c := u.callers[key]
	if c == nil {
		c = &caller{pool: pool{bytes: semaphore.NewWeighted(u.callerMax)}, key: key}
		u.callers[key] = c
	}
	c.requests++
	return c
}

func (u *Uploads) leave(c *caller) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if c.requests--; c.requests == 0 {
		delete(u.callers, c.key)
	}
}

// reserve waits for memory, or returns ErrBusy. Until then, the body stays in the socket, which slows its sender.
// A nil Uploads has no limit.
func (u *Uploads) reserve(r *http.Request, bytes int64) (reservation, error) {
	if u == nil {
		return reservation{}, nil
	}
	bytes = min(bytes, u.callerMax/3) // so that any request fits beside a flood
	c, began := u.join(callerKey{r.URL.Path, r.Header.Get("Authorization")}), time.Now()
	if c.acquire(bytes, began) {
		if u.all.acquire(bytes, began) {
			return reservation{u, c, bytes, time.Now()}, nil
		}
		c.bytes.Release(bytes)
	}
	u.leave(c)
	return reservation{}, ErrBusy
}

// reservation is a request's share of Uploads. The zero value is none.
type reservation struct {
	uploads *Uploads
	caller  *caller
	bytes   int64
	since   time.Time
}

func (r *reservation) held() bool { return r.uploads != nil }

// wanted reports whether another request is waiting for this memory.
func (r *reservation) wanted() bool {
	return r.caller.waiting.Load() > 0 || r.uploads.all.waiting.Load() > 0
}

func (r *reservation) end() {
	if r.held() {
		r.uploads.all.bytes.Release(r.bytes)
		r.caller.bytes.Release(r.bytes)
		r.uploads.leave(r.caller)
		*r = reservation{}
	}
}
