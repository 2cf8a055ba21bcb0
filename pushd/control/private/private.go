// Package private runs the HTTP listeners that clients do not reach: the server API, the admin API and the health
// check. In an upgrade it passes their sockets and connections to the successor process.
package private

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/daemon"
	"github.com/pushfleet/pushfleet/pushd/broker/api"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
)

// Admin is the name of the unix socket. Every other socket is named after its flag.
const Admin = "admin"

// Servers are the private listeners of a node. All of them must be open before another method than those for
// inheriting is called.
type Servers struct {
	log     *slog.Logger
	traffic *traffic.Meter
	servers []*http.Server
	open    map[string]*socket // by name
	running sync.WaitGroup
	left    atomic.Bool // the sockets belong to a successor

	successor bool                    // this process takes over from another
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
	callers *api.Callers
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
	s.ReadHeaderTimeout, s.IdleTimeout = 10*time.Second, 2*time.Minute
	s.BaseContext = func(net.Listener) context.Context { return traffic.With(context.Background(), p.traffic) }
	s.ErrorLog = slog.NewLogLogger(p.log.Handler(), slog.LevelDebug)
	p.servers = append(p.servers, s)
	callers := api.NewCallers(s)
	p.open[name] = &socket{l, asked, callers}
	listeners := []net.Listener{l}
	if secure != nil {
		listeners[0] = tls.NewListener(l, secure)
	}
	if p.successor {
		listeners = append(listeners, callers.Arrivals(l.Addr()))
	}
	for _, l := range listeners {
		p.running.Go(func() { // ended by Close
			if err := callers.Serve(l); !errors.Is(err, http.ErrServerClosed) && !p.left.Load() {
				p.log.Error("the private API server stopped", "addr", l.Addr().String(), "err", err)
			}
		})
	}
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
	for _, s := range p.servers {
		short, cancel := context.WithTimeout(ctx, time.Second)
		if s.Shutdown(short) != nil {
			s.Close()
		}
		cancel()
	}
	p.running.Wait()
}
