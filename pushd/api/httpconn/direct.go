package httpconn

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
)

// Response is the http.ResponseWriter of a request that is answered directly.
type Response struct {
	c       *conn
	header  http.Header
	status  int
	body    []byte
	json    bool   // see WriteJSON
	lines   string // see WriteJSON
	back    bool   // see PutBack
	more    bool   // bytes of a further request follow
	late    bool   // see Overloaded
	later   func() // see Defer
	now     time.Time
	upload  time.Duration // see UploadTime
	date    []byte
	request []byte // see RequestBody
	dated   int64  // the Unix time in date

	chunked  bool      // the head was flushed
	deadline time.Time // see SetWriteDeadline
	err      error     // of a flush
}

// Header implements http.ResponseWriter.
func (w *Response) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *Response) WriteHeader(status int) { w.status = status }

func (w *Response) Write(b []byte) (int, error) {
	w.body = append(w.body, b...)
	return len(b), nil
}

// SetWriteDeadline limits the wait of FlushError. http.ResponseController calls it.
func (w *Response) SetWriteDeadline(at time.Time) error {
	w.deadline = at
	return nil
}

// FlushError sends the response so far, which continues in chunks. After an error, the connection ends with the
// request. A response that uses Defer must not be flushed. http.ResponseController calls it.
func (w *Response) FlushError() error {
	if w.err != nil {
		return w.err
	}
	c, now := w.c, time.Now()
	if !w.chunked {
		c.responses = append(w.appendHead(c.responses), "\r\nTransfer-Encoding: chunked"+headEnd...)
		w.chunked = true
	}
	c.responses = w.appendChunk(c.responses)
	w.body = w.body[:0]
	c.responding(now)
	c.setWriteDeadline(cmp.Or(w.deadline, now.Add(httplimit.Response)))
	w.err = c.writeResponses()
	return w.err
}

// WriteJSON is a cheaper way to write a JSON body with Content-Type and Cache-Control. lines are further
// header lines, each with its CR LF.
func (w *Response) WriteJSON(lines, body string) {
	w.json, w.lines, w.body = true, lines, append(w.body, body...)
}

// RequestBody returns the body of the request without copying it. It is valid until the handler returns.
// It is nil if reading the body would fail.
func (w *Response) RequestBody() []byte { return w.request }

// Repeat has f answer the connection's next requests in place of the handler, while their head differs only in
// Content-Length. f writes to w. If f returns false without writing, the handler gets the request.
func (w *Response) Repeat(f func(now time.Time, body []byte) bool) { w.c.head.repeat = f }

// Overloaded reports whether a function of Repeat must refuse the request, because too many requests wait after it.
// A handler gets ErrBusy from the body instead.
func (w *Response) Overloaded() bool { return w.late }

// deferredMax limits the pipelined requests of a connection that are in progress together.
const deferredMax = 64

// Pipelined reports whether the request has arrived together with others, so that Defer is useful.
func (w *Response) Pipelined() bool { return w.more || len(w.c.deferred) > 0 }

// Defer lets a function of Repeat postpone its response. The requests that have already arrived are started
// first. Then f is called, in the order of the requests, and writes to w. The body stays valid until then.
func (w *Response) Defer(f func()) { w.later = f }

// FinishDeferred completes the earlier requests of the connection. Nothing may have been written to w yet.
func (w *Response) FinishDeferred() { w.c.finishDeferred() }

func (w *Response) reset() {
	clear(w.header)
	w.status, w.body, w.json, w.back, w.later = http.StatusOK, w.body[:0], false, false, nil
	w.chunked, w.deadline = false, time.Time{}
}

func (c *conn) newResponse() *Response {
	w := &c.response
	if w.header == nil {
		w.c, w.header = c, http.Header{}
	}
	w.reset()
	w.now, w.upload = time.Now(), 0
	return w
}

// newRequest returns a request with the current head.
func (c *conn) newRequest(body io.Reader, length int) *http.Request {
	r := c.head.request.WithContext(c.ctx)
	r.Header, r.URL = r.Header.Clone(), new(*r.URL) // the handler may change them
	r.Header["Content-Length"] = []string{strconv.Itoa(length)}
	r.RemoteAddr, r.ContentLength, r.Body = c.remote, int64(length), io.NopCloser(body)
	return r
}

// answer handles the request of a size at the start of the buffer. It returns false if the connection must end.
// began is as in conn.received.
func (c *conn) answer(size int, began time.Time) bool {
	defer c.reserved.end()
	h, w := &c.head, c.newResponse()
	w.upload = c.received(began, w.now)
	w.more = len(c.unread) > size
	w.late = c.pipeline.Refuses(w.now, size, w.more, c.backlog)
	body := c.unread[h.size:size:size]
	last := !w.more && c.server.unready() // the requests that have arrived get their responses first
	if h.repeat == nil || last || c.server.give.Load() != nil || c.server.closing() || !h.repeat(w.now, body) {
		h.repeat = nil
		c.finishDeferred()
		if last {
			w.header.Set("Connection", "close")
		}
		var in io.Reader = busyBody{}
		if !w.late {
			w.request, in = body, bytes.NewReader(body)
		}
		c.server.serveRequest(w, c.newRequest(in, len(body)))
		w.request = nil
	}
	if w.err != nil {
		return false
	}
	if w.back {
		c.moved()
		return false
	}
	c.unread, c.lineEnds = c.unread[size:], lineEndsMax
	if w.later != nil {
		c.deferred = append(c.deferred, w.later)
		return len(c.deferred) < deferredMax && len(c.responses) < responsesMax || c.flush() == nil
	}
	if c.server.closing() {
		w.header.Set("Connection", "close")
	}
	reusable := w.header["Connection"] == nil
	if len(c.deferred) == 0 {
		c.responses = w.appendTo(c.responses)
	} else {
		response := w.appendTo(nil)
		c.finishDeferred()
		c.responses = append(c.responses, response...)
	}
	return reusable && (len(c.responses) < responsesMax || c.flush() == nil)
}

// finishDeferred appends the postponed responses to those that wait to be written.
func (c *conn) finishDeferred() {
	w := &c.response
	for _, f := range c.deferred {
		w.reset()
		f()
		c.responses = w.appendTo(c.responses)
	}
	w.reset()
	clear(c.deferred)
	c.deferred = c.deferred[:0]
}

// appendTo appends the part of the response that was not flushed.
func (w *Response) appendTo(b []byte) []byte {
	if w.chunked {
		return append(w.appendChunk(b), "0"+headEnd...)
	}
	b = strconv.AppendInt(append(w.appendHead(b), "\r\nContent-Length: "...), int64(len(w.body)), 10)
	return append(append(b, headEnd...), w.body...)
}

func (w *Response) appendChunk(b []byte) []byte {
	if len(w.body) == 0 {
		return b
	}
	b = append(strconv.AppendInt(b, int64(len(w.body)), 16), "\r\n"...)
	return append(append(b, w.body...), "\r\n"...)
}

// appendHead appends the head without the framing of the body, and without the end of its last line.
func (w *Response) appendHead(b []byte) []byte {
	b = strconv.AppendInt(append(b, "HTTP/1.1 "...), int64(w.status), 10)
	b = append(append(append(b, ' '), http.StatusText(w.status)...), "\r\n"...)
	if w.json {
		b = append(b, "Cache-Control: no-store\r\nContent-Type: application/json\r\n"...)
		b = append(b, w.lines...)
	}
	if len(w.header) > 0 {
		lines := bytes.NewBuffer(b)
		_ = w.header.Write(lines) // a bytes.Buffer does not fail
		b = lines.Bytes()
	}
	if second := w.now.Unix(); second != w.dated {
		w.dated, w.date = second, w.now.UTC().AppendFormat(w.date[:0], http.TimeFormat)
	}
	return append(append(b, "Date: "...), w.date...)
}
