// Package public serves the back end's API on the client listeners, for --api-on-client-port.
package public

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/gateway/bridge"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// The only paths that need no credential. Reverb and Soketi use them for health checks.
const (
	pathRoot  = "/"
	pathUp    = "/up"
	pathReady = "/ready"
)

// unreadBodyWait is how long a refused request may take to send the rest of its body.
const unreadBodyWait = time.Second

// Config lists everything that the client port can reach. The operators' routes are deliberately absent.
type Config struct {
	Native  *api.Server
	Tokens  *access.Book
	Signed  func(next http.Handler) http.Handler // adds the routes below /apps/, which check their own signatures
	Ready   func() error
	Unready func() bool // see httpconn.Server
	Traffic *traffic.Meter
	Log     *slog.Logger
}

// Server implements bridge.Server.
type Server struct {
	ready         func() error
	authenticated http.Handler
	requests      *httpconn.Server
}

// New returns a server that runs until Close.
func New(c Config) *Server {
	native := http.NewServeMux()
	c.Native.Handle(native)
	native.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		access.Refuse(w, &pushdapi.Error{Status: http.StatusNotFound, Code: "not_found",
			Message: "the client port serves only the routes for back ends: send an operator's requests to the --api listener"})
	})
	s := &Server{ready: c.Ready, authenticated: c.Signed(c.Tokens.Bearers(native))}
	s.requests = httpconn.New(&http.Server{
		Handler:     http.HandlerFunc(s.route),
		BaseContext: func(net.Listener) context.Context { return traffic.With(context.Background(), c.Traffic) },
		ErrorLog:    slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
	}, nil)
	s.requests.Unready = c.Unready
	return s
}

// Claims implements bridge.Server.
func (*Server) Claims(path string) bool {
	native := strings.HasPrefix(path, "/v1/") && path != wire.PathDispatch
	return native || path == pathRoot || path == pathUp || path == pathReady || strings.Contains(path, "/apps/")
}

// Serve implements bridge.Server.
func (s *Server) Serve(p *bridge.Pipe) {
	unread, reusable, hijacked := s.requests.ServeOne(p)
	switch {
	case hijacked: // the handler closes the pipe
		p.MarkStream()
	case reusable:
		p.Finish(unread)
	default:
		p.Close()
	}
}

func (s *Server) route(w http.ResponseWriter, r *http.Request) {
	switch path := r.URL.Path; {
	case path == pathReady && s.ready() != nil: // the reason is for operators only
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	case path == pathRoot && (r.URL.RawQuery != "" || r.Method == http.MethodPost || r.Header.Get("Upgrade") != ""): // a wrong URL must not look like success
		access.Refuse(w, &pushdapi.Error{Status: http.StatusNotFound, Code: "not_found",
			Message: "the path / is only a health check: connect to /connect, or publish to /v1/send"})
	case path == pathRoot || path == pathUp || path == pathReady:
		_, _ = io.WriteString(w, "OK") // a failure means that the client is gone
	default:
		s.authenticated.ServeHTTP(w, r)
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(unreadBodyWait)) // a pipe accepts any deadline
}

// Close cancels the running requests. The loops must have closed their connections.
func (s *Server) Close(ctx context.Context) { s.requests.Shutdown(ctx) }
