package httpconn

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"time"
)

// repeatFor is how long a function of Response.Repeat is used before the handler sees a request again.
const repeatFor = time.Second

// Response is the http.ResponseWriter of a request that is answered directly.
type Response struct {
	c      *conn
	header http.Header
	status int
	body   []byte
	json   bool // see WriteJSON
	back   bool // see PutBack
	now    time.Time
	date   []byte
	dated  int64 // the Unix time in date
}

// Header implements http.ResponseWriter.
func (w *Response) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *Response) WriteHeader(status int) { w.status = status }

func (w *Response) Write(b []byte) (int, error) {
	w.body = append(w.body, b...)
	return len(b), nil
}

// WriteJSON is a cheaper way to write a JSON body with Content-Type and Cache-Control.
func (w *Response) WriteJSON(body string) { w.json, w.body = true, append(w.body, body...) }

// Repeat has f answer the connection's next requests in place of the handler, for a second and while their head
// differs only in Content-Length. f writes to w. If f returns false without writing, the handler gets the request.
func (w *Response) Repeat(f func(body []byte) bool) {
	w.c.head.repeat, w.c.head.repeatUntil = f, w.now.Add(repeatFor)
}

// answer handles the request of a size at the start of the buffer. It returns false if the connection must end.
func (c *conn) answer(size int) bool {
	h, w := &c.head, &c.response
	if w.header == nil {
		w.c, w.header = c, http.Header{}
	}
	clear(w.header)
	w.status, w.body, w.json, w.back, w.now = http.StatusOK, w.body[:0], false, false, time.Now()
	body := c.unread[h.size:size:size]
	if h.repeat == nil || w.now.After(h.repeatUntil) || c.server.give.Load() != nil || !h.repeat(body) {
		h.repeat = nil
		r := h.request.WithContext(c.ctx)
		r.Header, r.URL = r.Header.Clone(), new(*r.URL) // the handler may change them
		r.Header["Content-Length"] = []string{strconv.Itoa(len(body))}
		r.RemoteAddr, r.ContentLength, r.Body = c.remote, int64(len(body)), io.NopCloser(bytes.NewReader(body))
		c.server.http.Handler.ServeHTTP(w, r)
	}
	if w.back {
		c.moved()
		return false
	}
	c.unread, c.lineEnds = c.unread[size:], lineEndsMax
	if c.server.closing() {
		w.header.Set("Connection", "close")
	}
	c.responses = w.appendTo(c.responses)
	return w.header["Connection"] == nil && (len(c.responses) < responsesMax || c.flush() == nil)
}

func (w *Response) appendTo(b []byte) []byte {
	b = strconv.AppendInt(append(b, "HTTP/1.1 "...), int64(w.status), 10)
	b = append(append(append(b, ' '), http.StatusText(w.status)...), "\r\n"...)
	if w.json {
		b = append(b, "Cache-Control: no-store\r\nContent-Type: application/json\r\n"...)
	}
	if len(w.header) > 0 {
		lines := bytes.NewBuffer(b)
		_ = w.header.Write(lines) // a bytes.Buffer does not fail
		b = lines.Bytes()
	}
	if second := w.now.Unix(); second != w.dated {
		w.dated, w.date = second, w.now.UTC().AppendFormat(w.date[:0], http.TimeFormat)
	}
	b = append(append(b, "Date: "...), w.date...)
	b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), int64(len(w.body)), 10)
	return append(append(b, headEnd...), w.body...)
}
