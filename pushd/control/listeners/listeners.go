// Package listeners decides on which sockets a node accepts clients: the configured addresses, the sockets of systemd,
// and those of a predecessor.
package listeners

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

// Of returns the listeners that a configuration names.
func Of(cfg *config.Config) (all []*reactor.Listener) {
	add := func(addrs []string, proxy, tls bool) {
		for _, a := range config.AddrPorts(addrs) {
			all = append(all, &reactor.Listener{Addr: a, Proxy: proxy, TLS: tls})
		}
	}
	add(cfg.Listen, false, false)
	add(cfg.ListenProxy, true, false)
	add(cfg.ListenTLS, false, true)
	add(cfg.ListenBoth, true, true)
	return all
}

// Set is the client listeners of a node. It changes only until the node has started.
type Set struct {
	cfg      *config.Config
	hasTLS   bool
	all      []*reactor.Listener
	asked    map[*reactor.Listener]string // the address as configured
	reserved []func()                     // each releases an address
}

// New returns the configured listeners, and opens nothing.
func New(cfg *config.Config) *Set {
	s := &Set{cfg: cfg, all: Of(cfg), asked: map[*reactor.Listener]string{}}
	for _, l := range s.all {
		s.asked[l] = l.Addr.String()
		s.hasTLS = s.hasTLS || l.TLS
	}
	return s
}

// All returns the listeners.
func (s *Set) All() []*reactor.Listener { return s.all }

// HasTLS reports whether a TLS listener is configured.
func (s *Set) HasTLS() bool { return s.hasTLS }

// Addrs returns the addresses with their real ports, and those among them with TLS and with the PROXY protocol.
func (s *Set) Addrs() (all, tls, proxy []string) {
	for _, l := range s.all {
		addr := l.Addr.String()
		all = append(all, addr)
		if l.TLS {
			tls = append(tls, addr)
		}
		if l.Proxy {
			proxy = append(proxy, addr)
		}
	}
	return all, tls, proxy
}

// Checkable returns the listeners for test connections. On a shared port, a test could reach another process.
func (s *Set) Checkable() (all []selfprobe.Listener) {
	if s.cfg.Shadow || s.cfg.SharePort {
		return nil
	}
	for _, l := range s.all {
		all = append(all, selfprobe.Listener{Addr: l.Addr, Proxy: l.Proxy, TLS: l.TLS})
	}
	return all
}

// Reserve takes the addresses, and holds them until Release. It calls unavailable with an address that it cannot bind.
func (s *Set) Reserve(unavailable func(netip.AddrPort)) error {
	for _, l := range s.all {
		if err := s.reserve(l, unavailable); err != nil {
			s.Release()
			return err
		}
	}
	return nil
}

func (s *Set) reserve(l *reactor.Listener, unavailable func(netip.AddrPort)) error {
	if l.TLS && !s.hasTLS {
		return errors.New("a systemd socket is for TLS, but no certificate is configured: set listen_tls, tls.cert and tls.key")
	}
	l.Share = s.cfg.SharePort
	release, err := l.Resolve()
	if err != nil {
		unavailable(l.Addr)
		return explain(l, err)
	}
	s.reserved = append(s.reserved, release)
	if l.Inherited > 0 { // the address was not in the configuration when that was checked
		if err := s.cfg.CheckClients(l.Addr, l.Proxy); err != nil {
			return err
		}
	}
	return l.Claim()
}

// explain adds the action to the error of an address.
func explain(l *reactor.Listener, err error) error {
	switch {
	case l.Inherited > 0:
		return err
	case errors.Is(err, unix.EACCES):
		return fmt.Errorf("%w; ports below 1024 need root: let systemd open the port (pushd.socket), or lower net.ipv4.ip_unprivileged_port_start with sysctl", err)
	case l.Share:
		return fmt.Errorf("%w; check whether another program uses the port, or choose another address with --listen (to share a port, all pushd processes must run as the same user and set --share-port)", err)
	}
	return fmt.Errorf("%w; is another pushd running? choose another address with --listen, or give all of them --share-port", err)
}

// Release ends the reservations, which the loops do not need once they listen. It can be repeated.
func (s *Set) Release() {
	for _, release := range s.reserved {
		release()
	}
	s.reserved = nil
}

// Unclaim lets another process claim the addresses.
func (s *Set) Unclaim() {
	for _, l := range s.all {
		l.Unclaim()
	}
}

// Check returns an error if next has a listener that the node could not bind even after a restart.
func (s *Set) Check(next *config.Config, except []*reactor.Listener) error {
	for _, l := range Of(next) {
		sameAddress := func(o *reactor.Listener) bool { return o.Addr == l.Addr }
		samePort := func(o *reactor.Listener) bool { return o.Addr.Port() == l.Addr.Port() }
		fromSystemd := func(o *reactor.Listener) bool { return o.Inherited > 0 && o.Proxy == l.Proxy && o.TLS == l.TLS }
		if slices.ContainsFunc(except, sameAddress) || slices.ContainsFunc(s.all, fromSystemd) {
			continue
		}
		l.Share = next.SharePort
		release, err := l.Resolve()
		switch {
		case err == nil:
			release()
		case errors.Is(err, unix.EACCES): // a restart can grant the right to a privileged port
		case errors.Is(err, unix.EADDRINUSE) && slices.ContainsFunc(s.all, samePort):
		default:
			return fmt.Errorf("cannot %w", err)
		}
	}
	return nil
}
