// Package httpconn owns the connections of a private HTTP listener. It answers short publish requests itself,
// because net/http needs a second goroutine and several system calls for each request. For any other request it
// lends the connection to net/http, and takes it back after the response. So a connection is always here between
// two requests, where an upgrade can move it to another process.
//
// The messages of pipelined requests are routed together, unless one could overtake another (Broker.MayOvertake).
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

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
)

// Server serves the handler of an http.Server, with its contexts and error log, within the limits of httplimit.
type Server struct {
	// OnHandshake, if set before Serve, gets the result of each TLS handshake.
	OnHandshake func(peer net.Addr, err error)
	// DirectGet, if set before Serve, selects the GET requests that may be answered without net/http. Their handlers do not
	// learn that the caller has left, so they must end by themselves.
	DirectGet func(path string) bool
	// OnSlow, if set before Serve, is called for each direct request that hangs; see SlowUpload.
	OnSlow func(peer net.Addr, reason string)
	// Uploads, if set before Serve, limits the memory of large POST requests to the direct paths.
	Uploads *Uploads
	// Unready, if set before Serve, reports whether connections must end after each response, so that a load balancer
	// can choose another node. It is called for each request.
	Unready func() bool

	http    *http.Server
	handler http.Handler // the original Handler
	direct  func(path string) bool
	context func(context.Context, net.Conn) context.Context // the original ConnContext
	loans   chan *loan
	ended   chan struct{} // closed when Shutdown begins
	end     func()
	stopped chan struct{} // closed when Shutdown no longer waits for requests
	stop    func()
	give    atomic.Pointer[giver] // set by Begin
	changes sync.RWMutex          // held for reading by each PUT and DELETE request

	largeIdle atomic.Int64 // see conn.trimBuffer

	mu    sync.Mutex
	conns map[*conn]struct{}
}

// New takes s over. direct selects the POST requests that may be answered without net/http. Their handlers cannot
// hijack. When a client leaves, only GET and HEAD requests are cancelled at once; see WhileConnected.
func New(s *http.Server, direct func(path string) bool) *Server {
	p := &Server{http: s, direct: direct, context: s.ConnContext, loans: make(chan *loan), ended: make(chan struct{}), conns: map[*conn]struct{}{}}
	p.end = sync.OnceFunc(func() { close(p.ended) })
	p.stopped = make(chan struct{})
	p.stop = sync.OnceFunc(func() { close(p.stopped) })
	p.handler = s.Handler
	s.Handler = http.HandlerFunc(p.serveLoan)
	httplimit.Apply(s)
	s.ConnContext = func(_ context.Context, c net.Conn) context.Context {
		return context.WithValue(c.(*loan).c.ctx, loanKey{}, c)
	}
	s.ConnState = func(c net.Conn, state http.ConnState) { c.(*loan).changed(state) }
	go func() { _ = s.Serve(lender{p}) }() // ended by Shutdown
	return p
}

// serveLoan serves a request that net/http has read.
func (p *Server) serveLoan(w http.ResponseWriter, r *http.Request) {
	l := r.Context().Value(loanKey{}).(*loan)
	l.expectBody(r)
	// A proxy may have found another end of this body, so the bytes after it are not trusted (RFC 9112 section 6.1).
	if l.hasEncoding && (l.hasLength || !r.ProtoAtLeast(1, 1)) {
		w.Header().Set("Connection", "close")
		l.last = true
	}
	if p.unready() {
		w.Header().Set("Connection", "close")
	}
	ctx := r.Context()
	if !readOnly(r) {
		var cancel context.CancelFunc
		ctx, cancel = p.outliveClient(ctx)
		defer cancel()
	}
	r = r.Clone(ctx) // the handler may change its request, and PutBack needs the original
	if p.Uploads != nil && p.direct != nil && r.Method == http.MethodPost && p.direct(r.URL.Path) && !l.c.reserved.held() {
		body := &budgetedBody{ReadCloser: r.Body, uploads: p.Uploads, request: l.request}
		defer body.reserved.end()
		r.Body = body
	}
	p.serveRequest(w, r)
	l.handled = true
}

// serveRequest calls the handler, unless the request belongs to the successor process.
func (p *Server) serveRequest(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPut || r.Method == http.MethodDelete {
		p.changes.RLock()
		defer p.changes.RUnlock()
	}
	if p.give.Load() != nil {
		PutBack(w, r, nil)
		return
	}
	p.handler.ServeHTTP(w, r)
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

// ServeOne answers a single request on a connection that stays the caller's, unless the handler hijacks it. If the
// connection is reusable, unread is the input after the request.
func (p *Server) ServeOne(socket net.Conn) (unread []byte, reusable, hijacked bool) {
	c := newConn(p, socket, nil, nil)
	reusable, hijacked = c.lend()
	return c.unread, reusable, hijacked
}

// Shutdown closes the listeners, and each connection after its current request. When ctx is done it closes the rest.
func (p *Server) Shutdown(ctx context.Context) {
	p.end()
	p.await(ctx)
	p.stop()
	p.each(func(c *conn) { c.socket.Close() })
	p.http.Close()
}

func (p *Server) unready() bool { return p.Unready != nil && p.Unready() }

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
