package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/rawsys"
)

// Serve is s.Serve(l) with a fast path that halves the cost of POST /v1/send on keep-alive connections. While a
// handler runs, net/http watches the connection from another goroutine, which is most of the work for a short
// request. So when s waits for the next request, this file reads a short send itself and calls the handler of s.
// All other requests are read by s.
func Serve(s *http.Server, l net.Listener) error { return NewCallers(s).Serve(l) }

type fastListener struct {
	net.Listener
	callers *Callers
}

func (l *fastListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	var early []byte
	if a, ok := c.(arrived); ok {
		c, early = a.Conn, a.early
	}
	in, out := rawsys.Sides(c)
	if len(early) > 0 {
		in = io.MultiReader(bytes.NewReader(early), in)
	}
	k := &fastConn{Conn: c, s: l.callers.s, callers: l.callers, fresh: true, in: bufio.NewReader(in), out: out, busy: make(chan struct{}, 1), header: http.Header{}}
	l.callers.note(k)
	return k, nil
}

// fastConn is a keep-alive connection as s sees it. Only the goroutine of s that serves it may call its methods, apart
// from Close.
type fastConn struct {
	net.Conn
	s       *http.Server
	ctx     context.Context
	in      *bufio.Reader
	out     io.Writer
	idle    bool        // s waits for the next request
	fresh   bool        // s has read nothing yet
	waits   atomic.Bool // for the first byte of a request
	callers *Callers
	room    int           // the size of the read buffer of s when it is empty
	busy    chan struct{} // full while a call is answered here

	// The current request and its response.
	text     bytes.Reader
	request  *http.Request
	last     []byte            // its head, if that has a plain Content-Length
	lengthAt int               // where in last
	repeat   func(body []byte) // answers a call with that head; nil: the handler of s does
	header   http.Header
	status   int
	back     bool // the request must go to the successor
	body     bytes.Buffer
	answer   bytes.Buffer
	date     []byte
	dated    int64 // the Unix time in date
}

// Read serves the requests of the fast path, and returns the bytes of all others.
func (c *fastConn) Read(b []byte) (int, error) {
	c.room = max(c.room, len(b))
	for (c.idle || c.fresh) && len(b) == c.room {
		c.waits.Store(true)
		_, err := c.in.Peek(1)
		c.waits.Store(false)
		if give := c.callers.giver(); give != nil {
			return 0, c.move(give)
		}
		if c.fresh {
			break // s reads the first request, or why there is none
		}
		if err != nil {
			return 0, err
		}
		serve, size := c.next()
		if serve == nil {
			break
		}
		if err := c.answerBy(serve, size); err != nil {
			return 0, err
		}
	}
	c.idle, c.fresh = false, false
	n, err := c.in.Read(b)
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil { // s does this only for a *tls.Conn
		_, _ = io.WriteString(e.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nThis is HTTPS: use https://\n")
	}
	return n, err
}

var (
	sendLine   = []byte("POST /v1/send HTTP/1.1\r\n")
	headEnd    = []byte("\r\n\r\n")
	lengthName = []byte("\r\nContent-Length: ")
)

// next returns the handler and the size of the next request without consuming it. The handler is nil if s must
// read the request.
func (c *fastConn) next() (serve func(), size int) {
	b, _ := c.in.Peek(c.in.Buffered())
	if !bytes.HasPrefix(b, sendLine) {
		return nil, 0
	}
	end := c.again(b)
	if end == 0 {
		end = c.read(b)
	}
	if end == 0 || c.request.ContentLength <= 0 || c.request.ContentLength > int64(c.in.Size()-end) {
		return nil, 0
	}
	size = end + int(c.request.ContentLength)
	b, err := c.in.Peek(size)
	if err != nil {
		return nil, 0
	}
	if c.repeat != nil {
		return func() { c.repeat(b[end:]) }, size
	}
	c.text.Reset(b[end:])
	r := c.request.WithContext(c.ctx)
	r.Header, r.Body = maps.Clone(r.Header), io.NopCloser(&c.text) // the handler may change them
	return func() { c.s.Handler.ServeHTTP((*fastResponse)(c), r) }, size
}

// read parses the request head at the start of b and returns its size, or 0 if it is incomplete or s must read it.
func (c *fastConn) read(b []byte) (size int) {
	c.last, c.repeat = c.last[:0], nil
	end := bytes.Index(b, headEnd)
	if end < 0 {
		return 0
	}
	end += len(headEnd)
	c.text.Reset(b[:end])
	r, err := http.ReadRequest(bufio.NewReader(&c.text))
	if err != nil || r.Host == "" || r.Close || r.Header["Expect"] != nil {
		return 0
	}
	r.RemoteAddr = c.RemoteAddr().String()
	c.request = r
	i := bytes.Index(b[:end], lengthName)
	if i > 0 && r.TransferEncoding == nil && bytes.Count(bytes.ToLower(b[:end]), []byte("content-length")) == 1 {
		c.last = append(c.last, b[:end]...)
		c.lengthAt = i + len(lengthName)
	}
	return end
}

// again is read for a head that differs from the previous head only in its Content-Length, as with most clients.
func (c *fastConn) again(b []byte) (size int) {
	if len(c.last) == 0 || !bytes.HasPrefix(b, c.last[:c.lengthAt]) {
		return 0
	}
	digits := func(b []byte) []byte {
		end := bytes.IndexByte(b, '\r')
		return b[:max(0, end)]
	}
	had, have := digits(c.last[c.lengthAt:]), digits(b[c.lengthAt:])
	text := string(have)
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil || !bytes.HasPrefix(b[c.lengthAt+len(have):], c.last[c.lengthAt+len(had):]) {
		return 0
	}
	c.request.ContentLength, c.request.Header["Content-Length"][0] = int64(n), text
	return len(c.last) - len(had) + len(have)
}

// answerBy runs the handler for a request of the given size, and writes the response.
func (c *fastConn) answerBy(serve func(), size int) error {
	c.busy <- struct{}{}
	defer func() { <-c.busy }()
	clear(c.header)
	c.status = http.StatusOK
	c.body.Reset()
	serve()
	if c.back {
		return nil // Read looks at it again, and moves it
	}
	_, _ = c.in.Discard(size)

	a := &c.answer
	a.Reset()
	a.WriteString("HTTP/1.1 ")
	a.WriteString(strconv.Itoa(c.status))
	a.WriteByte(' ')
	a.WriteString(http.StatusText(c.status))
	a.WriteString("\r\n")
	_ = c.header.Write(a)
	a.WriteString("Date: ")
	now := time.Now()
	if s := now.Unix(); s != c.dated {
		c.dated, c.date = s, now.UTC().AppendFormat(c.date[:0], http.TimeFormat)
	}
	a.Write(c.date)
	a.WriteString("\r\nContent-Length: ")
	a.WriteString(strconv.Itoa(c.body.Len()))
	a.Write(headEnd)
	a.Write(c.body.Bytes())
	_ = c.SetReadDeadline(now.Add(c.s.IdleTimeout))
	_, err := c.out.Write(a.Bytes())
	return err
}

// fastResponse is the http.ResponseWriter of the fast path.
type fastResponse fastConn

func (w *fastResponse) Header() http.Header         { return w.header }
func (w *fastResponse) WriteHeader(status int)      { w.status = status }
func (w *fastResponse) Write(b []byte) (int, error) { return w.body.Write(b) }

// Close waits up to a second for a request on the fast path, because to a server that shuts down the connection
// looks idle.
func (c *fastConn) Close() error {
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-time.After(time.Second):
	}
	return c.Conn.Close()
}

// release unwraps a hijacked connection, and returns the bytes that were already read from it.
func release(c net.Conn, rw *bufio.ReadWriter) (net.Conn, []byte) {
	early, _ := rw.Reader.Peek(rw.Reader.Buffered())
	k, ok := c.(*fastConn)
	if !ok {
		return c, early
	}
	rest, _ := k.in.Peek(k.in.Buffered())
	return k.Conn, bytes.Join([][]byte{early, rest}, nil)
}
