package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/browser"
	"github.com/pushfleet/pushfleet/internal/daemon"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/broker/api"
	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/control/admin"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
)

// private is the side that clients do not see: server API, admin, metrics.
type private struct {
	addr, api, health string
	servers           []*http.Server
	open              map[string]*socket             // by name
	apiFiles          atomic.Pointer[tlsfile.Source] // nil unless the API speaks TLS
}

// socketAdmin is the name of the unix socket; the others have that of their flag.
const socketAdmin = "admin"

// socket is one that the private side listens on.
type socket struct {
	net.Listener
	asked   string // the address as configured
	callers *api.Callers
}

// copy is a copy of the descriptor, for another process. An os.File of it would have
// both wait in accept(2), where one of them stays when the other was faster.
func (s *socket) copy() (fd int, err error) {
	l, ok := s.Listener.(syscall.Conn)
	if !ok {
		return -1, errors.New("this socket cannot be passed on")
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return -1, err
	}
	var failed error
	err = raw.Control(func(own uintptr) { fd, failed = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(err, failed)
}

// release leaves the socket to another process.
func (s *socket) release() {
	if u, ok := s.Listener.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(false)
	}
	go s.Close() // which waits for an accept that has met the other process
}

func (n *Node) startPrivate() error {
	mux, health := http.NewServeMux(), http.NewServeMux()
	a := admin.New(admin.Config{Traffic: n.shared.Traffic, GroupSizes: n.shared.Router.GroupSizes, Source: source{&n.conns, n}, Figures: n.figures, Knobs: n.knobs.registry, Closed: n.shared.Closed, Version: n.version(),
		Ready: n.readiness, VetKnob: n.vetLocalKnob, Recorder: n.recorder, Tap: mirror{n.tap}, Watcher: &n.conns, Keeper: n.keeperMetrics(), Upgrade: n.Upgrade, Drainer: n, Timeline: n.timeline, Restart: n.Restart, Log: n.log, Limits: n.knobs.admin})
	a.Register(mux)
	a.RegisterHealth(health)
	n.publish.Handle(mux)

	var err error
	here := http.Server{Handler: keepPages(mux, n.cfg.Hosts), ConnContext: access.Loopback}
	if n.private.addr, err = n.listenTCP(n.cfg.Private, "private", nil, &here); err != nil {
		return err
	}
	if n.cfg.Health != "" {
		if n.private.health, err = n.listenTCP(n.cfg.Health, "health", nil, &http.Server{Handler: keepPages(health, anyName)}); err != nil {
			return err
		}
	}
	if err := n.startAPI(mux); err != nil {
		return err
	}
	local := n.heir.inherit(socketAdmin, n.cfg.AdminSocket)
	if local == nil {
		if local, err = daemon.ListenUnix(n.cfg.AdminSocket, "admin socket"); err != nil {
			return fmt.Errorf("%w with --admin-socket", err)
		}
	}
	n.serve(socketAdmin, n.cfg.AdminSocket, local, nil, &http.Server{Handler: keepPages(mux, anyName), ConnContext: access.Socket})
	return nil
}

// startAPI opens the side for the bearers of tokens.
func (n *Node) startAPI(mux http.Handler) (err error) {
	if !n.cfg.API.On() {
		return nil
	}
	var secure *tls.Config
	if n.cfg.API.TLS() {
		files, err := tlsfile.Open(tlsfile.Files{Cert: n.cfg.API.Cert, Key: n.cfg.API.Key}, n.log)
		if err != nil {
			return fmt.Errorf("api: %w", err)
		}
		secure = files.Server(nil)
		n.private.apiFiles.Store(files)
	}
	n.private.api, err = n.listenTCP(n.cfg.API.Listen, "api", secure, &http.Server{Handler: keepPages(n.bearers.Bearers(mux), anyName)})
	return err
}

// listenTCP serves at an address that a flag names, and returns it with its port.
func (n *Node) listenTCP(addr, flag string, secure *tls.Config, s *http.Server) (string, error) {
	l := n.heir.inherit(flag, addr)
	if l == nil {
		var err error
		if l, err = net.Listen("tcp", addr); err != nil {
			return "", fmt.Errorf("%s listener: %w; choose another address with --%s", flag, err, flag)
		}
	}
	n.serve(flag, addr, l, secure, s)
	return l.Addr().String(), nil
}

func (n *Node) serve(name, asked string, l net.Listener, secure *tls.Config, s *http.Server) {
	s.ReadHeaderTimeout, s.IdleTimeout = 10*time.Second, 2*time.Minute
	s.BaseContext = func(net.Listener) context.Context { return traffic.With(context.Background(), n.shared.Traffic) }
	s.ErrorLog = slog.NewLogLogger(n.log.Handler(), slog.LevelDebug)
	n.private.servers = append(n.private.servers, s)
	callers := api.NewCallers(s)
	if n.private.open == nil {
		n.private.open = map[string]*socket{}
	}
	n.private.open[name] = &socket{l, asked, callers}
	listeners := []net.Listener{l}
	if secure != nil {
		listeners[0] = tls.NewListener(l, secure)
	}
	if n.heir != nil {
		listeners = append(listeners, callers.Arrivals(l.Addr()))
	}
	for _, l := range listeners {
		n.running.Go(func() { // ended by closePrivate
			if err := callers.Serve(l); !errors.Is(err, http.ErrServerClosed) && n.state.Load() != stateLeft {
				n.log.Error("the private API server stopped", "addr", l.Addr().String(), "err", err)
			}
		})
	}
}

// anyName is for where a page that makes up a name gains nothing: it has no token, no
// way to a unix socket, or sees only what the whole network may.
var anyName = []string{browser.Any}

// keepPages serves programs, and no web page.
func keepPages(h http.Handler, hosts []string) http.Handler {
	return browser.Keep(h, hosts, func(w http.ResponseWriter, code, message string) {
		access.Refuse(w, &pushdapi.Error{Status: http.StatusForbidden, Code: code, Message: message})
	})
}

// closePrivate ends the private side: requests under way have until ctx is
// done, long streams are told to end.
func (n *Node) closePrivate(ctx context.Context) {
	_ = n.publish.Close(ctx)
	for _, s := range n.private.servers {
		short, cancel := context.WithTimeout(ctx, time.Second)
		if s.Shutdown(short) != nil {
			s.Close()
		}
		cancel()
	}
}
