// Package httpconn owns the connections of a private HTTP listener. It answers short publish requests itself,
// because net/http needs a second goroutine and several system calls for each request. For any other request it
// lends the connection to net/http, and takes it back after the response. So a connection is always here between
// two requests, where an upgrade can move it to another process.
package httpconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Server serves the handler of an http.Server, with its timeouts, contexts and error log.
type Server struct {
	http    *http.Server
	direct  func(path string) bool
	context func(context.Context, net.Conn) context.Context // the original ConnContext
	loans   chan *loan
	ended   chan struct{} // closed by Shutdown
	end     func()
	give    atomic.Pointer[giver] // set by Begin
	changes sync.RWMutex          // held for reading by each PUT and DELETE request

	mu    sync.Mutex
	conns map[*conn]struct{}
}

// New takes s over. direct selects the POST requests that may be answered without net/http. Their handlers cannot
// flush or hijack, and their context does not end when the client leaves.
func New(s *http.Server, direct func(path string) bool) *Server {
	p := &Server{http: s, direct: direct, context: s.ConnContext, loans: make(chan *loan), ended: make(chan struct{}), conns: map[*conn]struct{}{}}
	p.end = sync.OnceFunc(func() { close(p.ended) })
	next := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l, ok := r.Context().Value(loanKey{}).(*loan); ok {
			l.expectBody(r)
		}
		if r.Method == http.MethodPut || r.Method == http.MethodDelete {
			p.changes.RLock()
			defer p.changes.RUnlock()
		}
		if p.give.Load() != nil {
			PutBack(w, r, nil)
			return
		}
		next.ServeHTTP(w, r)
	})
	s.DisableGeneralOptionsHandler = true // it would read a body that no loan expects
	s.ConnContext = func(_ context.Context, c net.Conn) context.Context {
		return context.WithValue(c.(*loan).c.ctx, loanKey{}, c)
	}
	s.ConnState = func(c net.Conn, state http.ConnState) { c.(*loan).changed(state) }
	go func() { _ = s.Serve(lender{p}) }() // ended by Shutdown
	return p
}

// acceptPause is the time after a failed accept, such as one without a free descriptor.
const acceptPause = 50 * time.Millisecond

// Serve accepts connections until the listener or the server is closed. secure is nil for plain HTTP.
func (p *Server) Serve(l net.Listener, secure *tls.Config) {
	closed := make(chan struct{})
	defer close(closed)
	go func() {
		select {
		case <-p.ended:
			l.Close()
		case <-closed:
		}
	}()
	for {
		switch c, err := l.Accept(); {
		case err == nil:
			p.start(c, secure, nil)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			p.logf("accept on %s: %v", l.Addr(), err)
			time.Sleep(acceptPause)
		}
	}
}

func (p *Server) start(socket net.Conn, secure *tls.Config, early []byte) {
	c := newConn(p, socket, secure, early)
	p.mu.Lock()
	p.conns[c] = struct{}{}
	p.mu.Unlock()
	go func() { // ended by the client, a timeout, Move or Shutdown
		c.serve()
		p.mu.Lock()
		delete(p.conns, c)
		p.mu.Unlock()
	}()
}

// Shutdown closes the listeners, and each connection after its current request. When ctx is done it closes the rest.
func (p *Server) Shutdown(ctx context.Context) {
	p.end()
	p.await(ctx)
	p.each(func(c *conn) { c.socket.Close() })
	p.http.Close()
}

func (p *Server) closing() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// await interrupts the connections that wait for a request, until none is left or ctx is done.
func (p *Server) await(ctx context.Context) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for p.each((*conn).interrupt) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// each calls f for all connections, and returns their number.
func (p *Server) each(f func(*conn)) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		f(c)
	}
	return len(p.conns)
}

func (p *Server) logf(format string, args ...any) {
	if p.http.ErrorLog != nil {
		p.http.ErrorLog.Printf(format, args...)
	}
}
