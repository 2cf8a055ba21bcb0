package publish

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

// Serve is s.Serve(l), but that POST /v1/send costs half on connections that are
// kept. net/http is made for answers that take their time: meanwhile it watches the
// connection on another goroutine, which at a thousand calls a second is most of the
// work. So where s waits for the next request, a short call is answered here, by the
// handler of s. All else s reads itself.
func Serve(s *http.Server, l net.Listener) error { return NewCallers(s).Serve(l) }

type keptListener struct {
	net.Listener
	callers *Callers
}

func (l *keptListener) Accept() (net.Conn, error) {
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
	k := &kept{Conn: c, s: l.callers.s, callers: l.callers, fresh: true, in: bufio.NewReader(in), out: out, busy: make(chan struct{}, 1), header: http.Header{}}
	l.callers.note(k)
	return k, nil
}

// kept is a connection as s reads it. All but Close is for the goroutine of s that
// serves it.
type kept struct {
	net.Conn
	s       *http.Server
	ctx     context.Context
	in      *bufio.Reader
	out     io.Writer
	idle    bool        // s waits for the next request
	fresh   bool        // s has read nothing yet
	waits   atomic.Bool // for the first byte of a request
	callers *Callers
	room    int           // what s has room for when it holds nothing of that
	busy    chan struct{} // full while a call is answered here

	// The call that is answered, and its answer.
	text     bytes.Reader
	request  *http.Request
	last     []byte            // its head, if that has a plain Content-Length
	lengthAt int               // where in last
	repeat   func(body []byte) // answers a call with that head; nil: the handler of s does
	header   http.Header
	status   int
	back     bool // it is for another process
	body     bytes.Buffer
	answer   bytes.Buffer
	date     []byte
	dated    int64 // the second that it tells
}

// Read gives s what is not answered here.
func (c *kept) Read(b []byte) (int, error) {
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
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil { // s would tell it, of a connection that it knows for one with TLS
		_, _ = io.WriteString(e.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nThis is HTTPS: use https://\n")
	}
	return n, err
}

var (
	sendLine   = []byte("POST /v1/send HTTP/1.1\r\n")
	headEnd    = []byte("\r\n\r\n")
	lengthName = []byte("\r\nContent-Length: ")
)

// next is what answers the call that comes next, and the call's size; nil if that is
// for s. None of it is taken.
func (c *kept) next() (serve func(), size int) {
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
	return func() { c.s.Handler.ServeHTTP((*keptAnswer)(c), r) }, size
}

// read takes the head that b begins with, and returns its size; 0 if it is not whole,
// or for s.
func (c *kept) read(b []byte) (size int) {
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

// again takes a head that is the one before but for its Content-Length, as those of
// most programs are.
func (c *kept) again(b []byte) (size int) {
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

// answerBy has a call of a size answered.
func (c *kept) answerBy(serve func(), size int) error {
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

// keptAnswer is what the handler writes to.
type keptAnswer kept

func (w *keptAnswer) Header() http.Header         { return w.header }
func (w *keptAnswer) WriteHeader(status int)      { w.status = status }
func (w *keptAnswer) Write(b []byte) (int, error) { return w.body.Write(b) }

// Close lets a call be answered first, for a second: to s, which is told to end, the
// connection is idle.
func (c *kept) Close() error {
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-time.After(time.Second):
	}
	return c.Conn.Close()
}

// release is the connection that a handler has taken over from s, with what was read
// of it already.
func release(c net.Conn, rw *bufio.ReadWriter) (net.Conn, []byte) {
	early, _ := rw.Reader.Peek(rw.Reader.Buffered())
	k, ok := c.(*kept)
	if !ok {
		return c, early
	}
	rest, _ := k.in.Peek(k.in.Buffered())
	return k.Conn, bytes.Join([][]byte{early, rest}, nil)
}
