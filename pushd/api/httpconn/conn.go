package httpconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

const (
	// A connection's buffer grows from bufferMin to bufferMax, which limits a request that is answered directly.
	bufferMin = 4 << 10
	bufferMax = 64 << 10
	// responsesMax is the size from which the responses to pipelined requests are written without waiting for more.
	responsesMax = 16 << 10
	// firstRequestGrace is how long a new TLS connection does not count as idle. It cannot move to a successor, and
	// its client is about to send a request.
	firstRequestGrace = 2 * time.Second
)

// conn is one connection. It belongs to its goroutine, or to a loan while that goroutine waits.
type conn struct {
	server *Server
	socket net.Conn // as accepted
	stream net.Conn // the socket, with TLS if the listener has it
	in     io.Reader
	out    io.Writer
	ctx    context.Context
	remote string
	opened time.Time

	buf       []byte
	unread    []byte    // the part of buf that was received and not consumed
	served    bool      // a request was answered
	lineEnds  int       // that may still be skipped
	deadline  time.Time // of reads; zero if it is not known
	head      head
	response  Response
	responses []byte   // not written yet
	deferred  []func() // see Response.Defer

	timing   timing
	pipeline overload.Pipeline

	reserved      reservation
	keepsLarge    bool      // see trimBuffer
	writeDeadline time.Time // zero if it is not known
	bodyErr       error     // why the current body is incomplete; further reads return it

	mu    sync.Mutex
	waits bool // for the first byte of a request
}

// rawConn reads and writes a socket with the cheap system calls of rawsys.
type rawConn struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (c rawConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c rawConn) Write(b []byte) (int, error) { return c.out.Write(b) }

func newConn(p *Server, socket net.Conn, secure *tls.Config, early []byte) *conn {
	c := &conn{server: p, socket: socket, stream: socket, ctx: context.Background(), remote: socket.RemoteAddr().String(), opened: time.Now()}
	c.buf = make([]byte, max(bufferMin, len(early)))
	c.unread = c.buf[:copy(c.buf, early)]
	if c.in, c.out = Sides(socket); secure != nil {
		stream := tls.Server(rawConn{socket, c.in, c.out}, secure)
		c.stream, c.in, c.out = stream, &handshakeReader{stream, p.OnHandshake}, stream
	}
	if p.http.BaseContext != nil {
		c.ctx = p.http.BaseContext(nil)
	}
	if p.context != nil {
		c.ctx = p.context(c.ctx, socket)
	}
	return c
}

func (c *conn) secure() bool { return c.stream != c.socket }

// serve handles requests until the connection ends.
func (c *conn) serve() {
	hijacked := false
	defer c.releaseLarge()
	defer c.reserved.end()
	defer func() {
		if problem := recover(); problem != nil {
			c.server.logf("panic serving %s: %v\n%s", c.remote, problem, debug.Stack())
		}
		if !hijacked {
			c.stream.Close()
		}
	}()
	for began := (time.Time{}); !c.moved(); {
		c.skipLineEnds()
		switch size, direct := c.head.next(c.unread, c.server.direct, c.server.DirectGet); {
		case !direct:
			if c.flush() != nil {
				return
			}
			var reusable bool
			if reusable, hijacked = c.lend(); !reusable {
				return
			}
		case size == 0 || size > len(c.unread):
			if c.flush() != nil {
				return
			}
			if began.IsZero() && len(c.unread) > 0 {
				began = time.Now()
			}
			err := c.receive(began, size)
			if err == ErrBusy && c.refuse(size) {
				break
			}
			if err != nil {
				c.abandoned(began, size)
			}
			if size > 0 && (err == io.EOF || errors.Is(err, os.ErrDeadlineExceeded)) { // the handler explains that the body is incomplete
				c.bodyErr = err
				_, hijacked = c.lend()
			}
			if err != nil {
				return
			}
			continue
		case !c.answer(size, began):
			_ = c.flush() // the connection ends either way
			return
		}
		began, c.served = time.Time{}, true
	}
}

// lineEndsMax is how many bytes of line ends net/http tolerates after a POST request.
const lineEndsMax = 4

// skipLineEnds drops the empty line that some clients send after a body.
func (c *conn) skipLineEnds() {
	for ; c.lineEnds > 0 && len(c.unread) > 0; c.lineEnds-- {
		if c.unread[0] != '\r' && c.unread[0] != '\n' {
			c.lineEnds = 0
			return
		}
		c.unread = c.unread[1:]
	}
}

// receive waits for more of a request that began at a time, or for a new request if that is zero. It returns
// nil without new bytes if the connection is to move. size is 0 until the head is complete.
func (c *conn) receive(began time.Time, size int) error {
	idle := began.IsZero()
	if idle {
		c.trimBuffer()
	}
	switch {
	case idle && c.server.closing():
		return net.ErrClosed
	case idle && c.served:
		c.expire(time.Now(), httplimit.Idle)
	case size > 0:
		c.expire(began, httplimit.Body)
	default:
		c.expire(cmp.Or(began, time.Now()), httplimit.Head)
	}
	c.setWaits(idle)
	err := c.fillFor(size)
	c.setWaits(false)
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil {
		_, _ = io.WriteString(e.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nThis is HTTPS: use https://\n")
	}
	if c.server.give.Load() != nil || c.server.closing() {
		c.deadline = time.Time{} // interrupt may have changed it
		if idle && !c.secure() && errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
	}
	return err
}

// expire sets the read deadline to within a sixteenth of a timeout, because changing a timer for each request is
// costly.
func (c *conn) expire(from time.Time, timeout time.Duration) {
	if at := from.Add(timeout); c.deadline.IsZero() || at.Sub(c.deadline).Abs() > timeout/16 {
		c.deadline = at
		_ = c.socket.SetReadDeadline(at) // the read reports a closed socket
	}
}

func (c *conn) setWaits(waits bool) {
	c.mu.Lock()
	c.waits = waits
	c.mu.Unlock()
}

// interrupt ends the wait for a new request. Any goroutine may call it.
func (c *conn) interrupt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waits && (c.served || !c.secure() || time.Since(c.opened) >= firstRequestGrace) { // served does not change during a wait
		_ = c.socket.SetReadDeadline(time.Unix(1, 0))
	}
}

// fill reads once, behind the unread bytes.
func (c *conn) fill() error {
	if c.bodyErr != nil {
		return c.bodyErr
	}
	if cap(c.unread) == len(c.unread) && len(c.buf) < bufferMax && c.mayKeepLarge() || len(c.unread) == len(c.buf) { // the last read filled it
		c.buf = make([]byte, 2*len(c.buf))
	}
	had := copy(c.buf, c.unread)
	n, err := c.in.Read(c.buf[had:])
	if c.unread = c.buf[:had+n]; n > 0 {
		return nil
	}
	if errors.Is(err, ErrStale) {
		c.server.logf("discarded the requests of %s: %v", c.remote, err)
	}
	return err
}

// flush writes the waiting responses.
func (c *conn) flush() error {
	if len(c.deferred) > 0 {
		c.finishDeferred()
	}
	if len(c.responses) == 0 {
		return nil
	}
	now := time.Now()
	c.responding(now)
	if c.writeDeadline.Sub(now) < httplimit.Response-httplimit.Response/16 { // as in expire
		c.setWriteDeadline(now.Add(httplimit.Response))
	}
	return c.writeResponses()
}

func (c *conn) setWriteDeadline(at time.Time) {
	c.writeDeadline = at
	_ = c.socket.SetWriteDeadline(at) // the write reports a closed socket
}

func (c *conn) writeResponses() error {
	_, err := c.out.Write(c.responses)
	c.responses = c.responses[:0]
	if cap(c.responses) > 2*responsesMax { // the results of a batch, which an idle connection must not keep
		c.responses, c.response.body = nil, nil
	}
	if clientClosed(err) {
		return nil
	}
	return err
}

// release returns the stream and the unread bytes to a handler that has hijacked the connection.
func (c *conn) release(read []byte) (net.Conn, []byte) {
	return c.stream, slices.Concat(read, c.unread)
}
