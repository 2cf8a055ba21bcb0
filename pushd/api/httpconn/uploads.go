package httpconn

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"math/bits"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/pushfleet/pushfleet/internal/httplimit"
)

const (
	// A request waits for memory for waitMin, plus waitStep for each request ahead of it. Without that step, a large
	// crowd that retries would use all CPU time for its refusals.
	waitMin  = time.Second
	waitStep = 2 * time.Millisecond
	waitMax  = 5 * time.Second
	// While others wait, an upload loses its memory after silenceMax without a byte, or after receiveMax in all.
	silenceMax = 100 * time.Millisecond
	receiveMax = time.Second
)

// ErrBusy is the error of a request body for which there is no memory. The handler should ask the client to retry.
var ErrBusy = errors.New("the node is overloaded: too many large requests are in progress; retry later")

// Uploads limits the buffers that grow for direct requests.
type Uploads struct {
	bytes   *semaphore.Weighted
	waiting atomic.Int64
	// Each caller has one spare buffer, so that a quiet caller does not wait behind a flood. Callers are not
	// authenticated yet, so they are hashed into a fixed table.
	spareUsed [64]atomic.Bool
	seed      maphash.Seed
}

// NewUploads returns a limit in bytes, which must be at least 64 KiB. Spare buffers add up to 4 MiB.
func NewUploads(bytes int64) *Uploads {
	return &Uploads{bytes: semaphore.NewWeighted(bytes), seed: maphash.MakeSeed()}
}

// spareOf identifies a caller by its token and its path, which may name an application.
func (u *Uploads) spareOf(path, authorization string) *atomic.Bool {
	return &u.spareUsed[maphash.Comparable(u.seed, [2]string{path, authorization})%uint64(len(u.spareUsed))]
}

// reserve waits for memory, and returns the function that frees it, or ErrBusy.
func (u *Uploads) reserve(bytes int64, spare *atomic.Bool) (release func(), err error) {
	if !u.bytes.TryAcquire(bytes) {
		if spare.CompareAndSwap(false, true) {
			return func() { spare.Store(false) }, nil
		}
		ahead := u.waiting.Add(1) - 1
		defer u.waiting.Add(-1)
		ctx, cancel := context.WithTimeout(context.Background(), min(waitMin+time.Duration(ahead)*waitStep, waitMax))
		defer cancel()
		if u.bytes.Acquire(ctx, bytes) != nil {
			return nil, ErrBusy
		}
	}
	return func() { u.bytes.Release(bytes) }, nil
}

// reservation is a request's share of Server.Uploads. The zero value is none.
type reservation struct {
	release func()
	since   time.Time
}

func (r *reservation) end() {
	if r.release != nil {
		r.release()
		*r = reservation{}
	}
}

// growFor enlarges the buffer for a request of a size, or returns ErrBusy. While the request waits for memory, it
// stays in the socket, which slows its sender.
func (c *conn) growFor(size int) error {
	capacity := int64(min(1<<bits.Len(uint(size)), bufferMax))
	if u, r := c.server.Uploads, c.head.request; u != nil {
		release, err := u.reserve(capacity, u.spareOf(r.URL.Path, r.Header.Get("Authorization")))
		if err != nil {
			return err
		}
		c.reserved = reservation{release, time.Now()}
	}
	c.buf = make([]byte, capacity)
	c.unread = c.buf[:copy(c.buf, c.unread)]
	return nil
}

// fillFor is fill within the limit of Server.Uploads. size is that of the request, or 0 if it is not known.
func (c *conn) fillFor(size int) error {
	if size > len(c.buf) && len(c.unread) == cap(c.unread) { // a body that is only announced takes no memory
		if err := c.growFor(size); err != nil {
			return err
		}
	}
	if c.reserved.release == nil {
		return c.fill()
	}
	for deadline := c.deadline; ; {
		c.expire(time.Now(), silenceMax)
		err := c.fill()
		silent := errors.Is(err, os.ErrDeadlineExceeded)
		slow := err == nil && len(c.unread) < size && time.Since(c.reserved.since) > receiveMax
		switch {
		case len(c.unread) < size && time.Now().After(deadline):
			return os.ErrDeadlineExceeded
		case (silent || slow) && c.server.Uploads.waiting.Load() > 0:
			return ErrBusy
		case !silent:
			return err
		}
	}
}

// busyBody is the body of a request that has no memory.
type busyBody struct{}

func (busyBody) Read([]byte) (int, error) { return 0, ErrBusy }

// refuse has the handler answer an incomplete request of a size without its body. It then skips the rest of the body,
// so that the client can read the response and keep the connection. It returns false if the connection must end.
func (c *conn) refuse(size int) bool {
	missing := size - len(c.unread)
	if len(c.buf) > bufferMin {
		c.releaseLarge()
		c.buf = make([]byte, bufferMin)
	}
	c.unread, c.lineEnds = c.buf[:0], lineEndsMax
	c.reserved.end()
	w := c.newResponse()
	c.server.handler.ServeHTTP(w, c.newRequest(busyBody{}, size-c.head.size)) // without its body, it cannot move to a successor
	reusable := w.header["Connection"] == nil
	c.responses = w.appendTo(c.responses)
	if c.flush() != nil {
		return false
	}
	c.expire(time.Now(), httplimit.Body)
	_, err := io.CopyN(io.Discard, c.in, int64(missing))
	return reusable && err == nil
}
