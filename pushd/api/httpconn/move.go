package httpconn

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// giver passes a connection to the successor process, with the bytes that were already read from it.
type giver = func(c net.Conn, early []byte) error

// Pause makes new PUT and DELETE requests wait, and returns when none is running: their changes would be lost once
// the state has been sent to a successor. Publishers are paused by broker.Broker.Hold.
func (p *Server) Pause() { p.changes.Lock() }

// Resume ends a Pause. After Begin, the waiting requests move to the successor too.
func (p *Server) Resume() { p.changes.Unlock() }

// Begin sets the function that passes a connection to the successor. From now on each connection moves before its
// next request, so that no request is lost or handled twice. A connection with TLS cannot move, and is closed.
func (p *Server) Begin(give giver) { p.give.Store(&give) }

// Move passes all connections on, each after its current request. It returns when none is left or ctx is done.
// Begin must have been called.
func (p *Server) Move(ctx context.Context) { p.await(ctx) }

// Take serves a connection from the predecessor.
func (p *Server) Take(c net.Conn, early []byte) { p.start(c, nil, early) }

// moved passes the connection to the successor if there is one, and reports whether it did.
func (c *conn) moved() bool {
	give := c.server.give.Load()
	if give == nil || c.secure() {
		return false
	}
	if c.flush() == nil {
		_ = (*give)(c.socket, c.unread) // otherwise the connection is closed between two requests
	}
	return true
}

// PutBack passes a request that has had no effect, with its connection, to the successor process. body is the
// whole body if it was read, and otherwise nil. If the connection cannot move, the client is asked to retry.
func PutBack(w http.ResponseWriter, r *http.Request, body []byte) {
	if direct, ok := w.(*Response); ok && !direct.c.secure() {
		direct.back = true // the request is still in the buffer
		return
	}
	if l, ok := r.Context().Value(loanKey{}).(*loan); ok && !l.c.secure() {
		if c, early, done, err := hijack(w); err == nil {
			defer done()
			defer c.Close()
			if give := l.c.server.give.Load(); give != nil {
				_ = (*give)(c, slices.Concat(l.head(body), body, early))
			}
			return
		}
	}
	w.Header().Set("Connection", "close")
	w.Header().Set("Retry-After", "0")
	access.Refuse(w, &pushdapi.Error{Status: http.StatusServiceUnavailable, Code: "upgraded", Message: "the node is being upgraded: retry the request"})
}

// head serializes the head of the request as it was received, including its credentials.
func (l *loan) head(body []byte) []byte {
	r := l.request
	var b bytes.Buffer
	b.WriteString(r.Method + " " + r.RequestURI + " " + r.Proto + "\r\nHost: " + r.Host + "\r\n")
	h := r.Header.Clone()
	h.Del("Content-Length")
	if l.last {
		h.Set("Connection", "close")
	}
	switch {
	case body != nil:
		h.Set("Content-Length", strconv.Itoa(len(body)))
		h.Del("Expect")
	case r.ContentLength > 0:
		h.Set("Content-Length", strconv.FormatInt(r.ContentLength, 10))
	case r.ContentLength < 0:
		h.Set("Transfer-Encoding", "chunked")
	}
	_ = h.Write(&b)
	b.WriteString("\r\n")
	return b.Bytes()
}
