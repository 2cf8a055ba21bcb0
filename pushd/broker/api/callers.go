package api

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Callers are the connections of a private API server. Each can move to another process between two requests, so
// that no request is lost or handled twice.
type Callers struct {
	s *http.Server

	mu    sync.Mutex
	conns map[*fastConn]struct{}
	give  func(c net.Conn, early []byte) error // set by Move
	come  chan arrived
	ended chan struct{} // closed when the server ends

	serving atomic.Int64 // requests with a handler, which may be giving their connection away

	changes sync.RWMutex // held to read by each request that changes something
}

// arrived is a connection from the predecessor, with the bytes that were already read from it.
type arrived struct {
	net.Conn
	early []byte
}

// NewCallers prepares a server; serve each of its listeners with Serve.
func NewCallers(s *http.Server) *Callers {
	c := &Callers{s: s, conns: map[*fastConn]struct{}{}, come: make(chan arrived), ended: make(chan struct{})}
	serve := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.serving.Add(1)
		defer c.serving.Add(-1)
		if r.Method == http.MethodPut || r.Method == http.MethodDelete {
			c.changes.RLock()
			defer c.changes.RUnlock()
		}
		if c.giver() != nil {
			PutBack(w, r, nil)
			return
		}
		serve.ServeHTTP(w, r)
	})
	also := s.ConnContext
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		k := conn.(*fastConn)
		if also != nil {
			ctx = also(ctx, k.Conn)
		}
		k.ctx = ctx
		return ctx
	}
	s.ConnState = func(conn net.Conn, state http.ConnState) {
		k := conn.(*fastConn)
		k.idle = state == http.StateIdle
		if state == http.StateClosed || state == http.StateHijacked {
			c.forget(k)
		}
	}
	s.RegisterOnShutdown(sync.OnceFunc(func() { close(c.ended) }))
	return c
}

// Pause makes new PUT and DELETE requests wait, and returns when none is running: their changes would be lost once
// the state has been sent to a successor. Publishers are paused by broker.Broker.Hold.
func (c *Callers) Pause() { c.changes.Lock() }

// Resume ends a Pause. After Begin, the waiting requests move to the successor too.
func (c *Callers) Resume() { c.changes.Unlock() }

// Serve is http.Server.Serve; see the function Serve.
func (c *Callers) Serve(l net.Listener) error { return c.s.Serve(&fastListener{l, c}) }

// Take serves a connection from another process. It returns when the server has accepted it.
func (c *Callers) Take(conn net.Conn, early []byte) {
	select {
	case c.come <- arrived{conn, early}:
	case <-c.ended:
		conn.Close()
	}
}

// Arrivals returns a listener with the given address for the connections of Take.
func (c *Callers) Arrivals(addr net.Addr) net.Listener { return arrivals{c, addr} }

type arrivals struct {
	*Callers
	addr net.Addr
}

func (a arrivals) Addr() net.Addr { return a.addr }
func (a arrivals) Close() error   { return nil } // ended is closed by the server
func (a arrivals) Accept() (net.Conn, error) {
	select {
	case c := <-a.come:
		return c, nil
	case <-a.ended:
		return nil, http.ErrServerClosed
	}
}

// Move passes all connections on, each after its current request. It returns when none is left or ctx is done.
// Begin must have been called.
func (c *Callers) Move(ctx context.Context) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for c.wake() > 0 || c.serving.Load() > 0 {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Begin sets the function that passes a connection to the successor. From now on each connection moves before its
// next request is read.
func (c *Callers) Begin(give func(c net.Conn, early []byte) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.give = give
}

// wake interrupts the connections that wait for a request, and returns the number of all connections.
func (c *Callers) wake() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.conns {
		if k.waits.Load() {
			_ = k.Conn.SetReadDeadline(time.Unix(1, 0))
		}
	}
	return len(c.conns)
}

func (c *Callers) giver() func(net.Conn, []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.give
}

func (c *Callers) note(k *fastConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[k] = struct{}{}
}

func (c *Callers) forget(k *fastConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.conns, k)
}

// PutBack passes a request that has had no effect, with its connection, to the successor process. body is the
// whole body if it was read, and otherwise nil.
func PutBack(w http.ResponseWriter, r *http.Request, body []byte) {
	if a, ok := w.(*fastResponse); ok {
		a.back = true // it was not taken out of the buffer
		return
	}
	if r.TLS != nil || r.ProtoMajor != 1 { // what its connection has agreed on stays here
		refuseMoved(w)
		return
	}
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		refuseMoved(w)
		return
	}
	k, ok := conn.(*fastConn)
	raw, early := release(conn, rw)
	defer raw.Close()
	if ok {
		if give := k.callers.giver(); give != nil {
			_ = give(raw, bytes.Join([][]byte{headOf(r, body), body, early}, nil))
		}
	}
}

func refuseMoved(w http.ResponseWriter) {
	w.Header().Set("Connection", "close")
	w.Header().Set("Retry-After", "0")
	refuse(w, http.StatusServiceUnavailable, "upgraded", "the node is being upgraded: retry the request")
}

// headOf serializes the head of a request.
func headOf(r *http.Request, body []byte) []byte {
	var b bytes.Buffer
	b.WriteString(r.Method + " " + r.RequestURI + " " + r.Proto + "\r\nHost: " + r.Host + "\r\n")
	h := r.Header.Clone()
	h.Del("Content-Length")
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

// move passes the connection to the successor, and ends it in this process.
func (c *fastConn) move(give func(net.Conn, []byte) error) error {
	early, _ := c.in.Peek(c.in.Buffered())
	_ = give(c.Conn, early) // what cannot be given is closed between two requests
	return io.EOF
}
