package httpconn

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// loan is a connection as net/http sees it: it has exactly one request, and then ends.
type loan struct {
	net.Conn
	c *conn

	part    part
	left    int64  // of a body or chunk
	line    []byte // the start of the current line
	chunked bool
	peeked  bool // Read has found bytes after the request

	request     *http.Request // as it was received; nil before expectBody
	hasLength   bool          // a Content-Length line has passed; net/http hides it if the body is chunked
	hasEncoding bool          // likewise Transfer-Encoding, which net/http hides in HTTP/1.0
	last        bool          // the connection must end after this request

	answered atomic.Bool // net/http has written the response, and would read another request
	unheard  atomic.Bool // the client had closed the connection when the response was written
	handled  bool        // the handler has returned without a panic
	hijacked bool
	returned func()
	done     chan struct{}
}

type loanKey struct{}

// part is the part of the request that Read passes on next.
type part uint8

const (
	fields    part = iota // lines up to an empty line: the head, or the trailer of a chunked body
	data                  // left bytes
	chunkSize             // one line
	finished
)

// lineKept is enough of a line to read the size of a chunk, or the name of a header that frames the body.
const lineKept = 32

// lender is the listener from which net/http gets its loans.
type lender struct{ p *Server }

func (l lender) Accept() (net.Conn, error) {
	select {
	case c := <-l.p.loans:
		return c, nil
	case <-l.p.ended:
		return nil, net.ErrClosed
	}
}

func (lender) Close() error   { return nil }
func (lender) Addr() net.Addr { return &net.TCPAddr{} }

// lend has net/http serve the next request. reusable reports whether the connection can take another.
func (c *conn) lend() (reusable, hijacked bool) {
	l := &loan{Conn: c.stream, c: c, done: make(chan struct{})}
	l.returned = sync.OnceFunc(func() { close(l.done) })
	select {
	case c.server.loans <- l:
	case <-c.server.ended:
		return false, false
	}
	<-l.done
	c.deadline, c.writeDeadline = time.Time{}, time.Time{}
	if l.hijacked || !l.handled {
		return false, l.hijacked
	}
	ended := l.answered.Load() || l.unheard.Load() && !l.request.Close
	return ended && !l.last && l.part == finished, false
}

// expectBody takes the framing of the body from net/http, so the two cannot disagree about it.
func (l *loan) expectBody(r *http.Request) {
	if r.Method == http.MethodPost {
		l.c.lineEnds = lineEndsMax
	}
	l.request = r
	switch {
	case r.Body == http.NoBody:
	case r.ContentLength < 0:
		l.part, l.chunked = chunkSize, true
	case r.ContentLength > 0:
		l.part, l.left = data, r.ContentLength
	}
}

func (l *loan) changed(state http.ConnState) {
	switch state {
	case http.StateIdle:
		l.answered.Store(true)
	case http.StateClosed:
		l.returned()
	}
}

// Read never passes on a byte of the next request. After its own request, net/http reads only to learn that the
// client has left, or to discard the body of a request that it has refused.
func (l *loan) Read(b []byte) (int, error) {
	c := l.c
	if l.answered.Load() || l.peeked {
		return 0, io.EOF
	}
	if len(c.unread) == 0 {
		if err := c.fill(); err != nil {
			return 0, err
		}
	}
	n := 0
	l.peeked = l.part == finished
	for n < len(b) && len(c.unread) > 0 && l.part != finished {
		piece := c.unread[:l.take(c.unread[:min(len(c.unread), len(b)-n)])]
		n += copy(b[n:], piece)
		c.unread = c.unread[len(piece):]
	}
	return n, nil
}

// take returns how many bytes of b belong to the current part, and moves on if they complete it.
func (l *loan) take(b []byte) int {
	if l.part == data {
		n := min(int64(len(b)), l.left)
		if l.left -= n; l.left == 0 && l.chunked {
			l.part = chunkSize
		} else if l.left == 0 {
			l.part = finished
		}
		return int(n)
	}
	n := bytes.IndexByte(b, '\n') + 1
	complete := n > 0
	if !complete {
		n = len(b)
	}
	if l.line = append(l.line, b[:min(n, lineKept-len(l.line))]...); complete {
		l.endLine(l.line)
		l.line = l.line[:0]
	}
	return n
}

func (l *loan) endLine(line []byte) {
	if l.part == fields {
		name, _, _ := bytes.Cut(line, []byte(":"))
		l.hasLength = l.hasLength || bytes.EqualFold(name, []byte("Content-Length"))
		l.hasEncoding = l.hasEncoding || bytes.EqualFold(name, []byte("Transfer-Encoding"))
		if string(line) == "\n" || string(line) == "\r\n" {
			l.part = finished
		}
		return
	}
	digits, _, _ := bytes.Cut(bytes.TrimRight(line, " \t\r\n"), []byte(";"))
	switch size, err := strconv.ParseUint(string(digits), 16, 62); {
	case err != nil: // the request never finishes, so the connection is closed after the response
		l.part, l.left = data, math.MaxInt64
	case size == 0:
		l.part = fields
	default:
		l.part, l.left = data, int64(size)+int64(len("\r\n"))
	}
}

// Write discards the response to a change if the client has left. A query gets the error, because its response may
// be endless. In both cases the following requests are still served.
func (l *loan) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if !clientClosed(err) || l.request == nil {
		return n, err
	}
	if readOnly(l.request) {
		l.unheard.Store(true)
		return n, err
	}
	return len(b), nil
}

// Close leaves the socket to the connection's goroutine.
func (l *loan) Close() error { return nil }

// CloseWrite lets net/http deliver a response before it closes a connection with an unread body.
func (l *loan) CloseWrite() error {
	if half, ok := l.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// Hijack takes a connection away from its server. It returns the connection and the bytes that were already read
// from it.
func Hijack(w http.ResponseWriter) (net.Conn, []byte, error) {
	c, early, done, err := hijack(w)
	if err == nil {
		done()
	}
	return c, early, err
}

// hijack is Hijack, but the connection counts as the server's until done is called.
func hijack(w http.ResponseWriter) (c net.Conn, early []byte, done func(), err error) {
	var rw *bufio.ReadWriter
	if c, rw, err = http.NewResponseController(w).Hijack(); err != nil {
		return nil, nil, nil, err
	}
	early, _ = rw.Peek(rw.Reader.Buffered())
	l, ok := c.(*loan)
	if !ok {
		return c, early, func() {}, nil
	}
	l.hijacked = true
	c, early = l.c.release(early)
	return c, early, l.returned, nil
}
