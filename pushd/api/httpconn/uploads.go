package httpconn

import (
	"errors"
	"io"
	"math/bits"
	"net/http"
	"os"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
)

const (
	// While others wait, a direct request loses its memory after silenceMax without a byte, or after receiveMax in all.
	silenceMax = 500 * time.Millisecond
	receiveMax = waitMax

	chunkedEstimate = 256 << 10 // bytes reserved for a large body of unknown length
	skipMax         = 64 << 20  // bytes of a refused body that are read, so that its sender gets to read the response
)

// budgetedBody applies Server.Uploads to a request that net/http has read. Its first bufferMin bytes are free.
type budgetedBody struct {
	io.ReadCloser
	uploads  *Uploads
	request  *http.Request
	read     int
	reserved reservation
	err      error
}

func (b *budgetedBody) Read(p []byte) (int, error) {
	if b.err == nil && b.read > bufferMin && !b.reserved.held() {
		size := b.request.ContentLength
		if size < 0 {
			size = chunkedEstimate
		}
		if b.reserved, b.err = b.uploads.reserve(b.request, size); b.err != nil {
			_, _ = io.CopyN(io.Discard, b.ReadCloser, skipMax) // net/http closes the connection if anything is left
		}
	}
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.ReadCloser.Read(p)
	b.read += n
	return n, err
}

// growFor enlarges the buffer for a request of a size, or returns ErrBusy.
func (c *conn) growFor(size int) (err error) {
	capacity := int64(min(1<<bits.Len(uint(size)), bufferMax))
	if c.reserved, err = c.server.Uploads.reserve(c.head.request, capacity); err != nil {
		return err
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
	if !c.reserved.held() {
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
		case (silent || slow) && c.reserved.wanted():
			return ErrBusy
		case !silent:
			return err
		}
	}
}

// busyBody is the body of a request that is refused.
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
