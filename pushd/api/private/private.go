// Package private runs the HTTP listeners that clients do not reach: the server API, the admin API and the health
// check. In an upgrade it passes their sockets and connections to the successor process.
package private

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// Admin is the name of the unix socket. Every other socket is named after its flag.
const Admin = "admin"

// Servers are the private listeners of a node. All of them must be open before another method than those for
// inheriting is called.
type Servers struct {
	// Direct selects the paths that are served without net/http; see httpconn.New. Set it before listening.
	Direct func(path string) bool
	// DirectGet is httpconn.Server.DirectGet.
	DirectGet func(path string) bool
	// OnHandshake is described at httpconn.Server. Set it before listening.
	OnHandshake func(peer net.Addr, err error)
	// OnSlow is described at httpconn.Server. Set it before listening.
	OnSlow func(peer net.Addr, reason string)
	// Uploads is described at httpconn.Server. All listeners share it.
	Uploads *httpconn.Uploads
	// Unready is described at httpconn.Server. It does not apply to the unix socket. Set it before listening.
	Unready func() bool

	log     *slog.Logger
	traffic *traffic.Meter
	open    map[string]*socket // by name
	running sync.WaitGroup

	inherited []handover.Socket       // of the predecessor
	added     map[string]net.Listener // that the predecessor lacks, by name
}

// New returns Servers without listeners. meter counts their requests.
func New(meter *traffic.Meter, log *slog.Logger) *Servers {
	return &Servers{log: log, traffic: meter, open: map[string]*socket{}, added: map[string]net.Listener{}}
}

// socket is one private listener.
type socket struct {
	net.Listener
	asked   string // the address as configured
	callers *httpconn.Server
	closed  chan struct{} // closed when callers has the last accepted connection
}

// ListenTCP serves s at the address of a flag, with TLS unless secure is nil. It returns the address with its
// port.
func (p *Servers) ListenTCP(addr, flag string, secure *tls.Config, s *http.Server) (string, error) {
	l := p.existing(flag, addr)
	if l == nil {
		var err error
		if l, err = net.Listen("tcp", addr); err != nil {
			return "", fmt.Errorf("%s listener: %w; choose another address with --%s", flag, err, flag)
		}
	}
	p.serve(flag, addr, l, secure, s)
	return l.Addr().String(), nil
}

func (p *Servers) serve(name, asked string, l net.Listener, secure *tls.Config, s *http.Server) {
	s.BaseContext = func(net.Listener) context.Context { return traffic.With(context.Background(), p.traffic) }
	s.ErrorLog = slog.NewLogLogger(p.log.Handler(), slog.LevelDebug)
	callers := httpconn.New(s, p.Direct)
	callers.DirectGet = p.DirectGet
	callers.OnHandshake = p.OnHandshake
	callers.OnSlow = p.OnSlow
	callers.Uploads = p.Uploads
	if name != Admin {
		callers.Unready = p.Unready
	}
	closed := make(chan struct{})
	p.open[name] = &socket{l, asked, callers, closed}
	p.running.Go(func() { // ended by Close or Leave
		defer close(closed)
		callers.Serve(l, secure)
	})
}

// ListenUnix serves s at the admin socket.
func (p *Servers) ListenUnix(path string, s *http.Server) (err error) {
	l := p.existing(Admin, path)
	if l == nil {
		if l, err = daemon.ListenUnix(path, "admin socket"); err != nil {
			return fmt.Errorf("%w with --admin-socket", err)
		}
	}
	p.serve(Admin, path, l, nil, s)
	return nil
}

// Close shuts all servers down. Each gives its running requests a second, unless ctx ends earlier.
func (p *Servers) Close(ctx context.Context) {
	for _, s := range p.open {
		short, cancel := context.WithTimeout(ctx, time.Second)
		s.callers.Shutdown(short)
		cancel()
	}
	p.running.Wait()
}
