package node

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/daemon"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

// listeners are those of a configuration.
func listeners(cfg *config.Config) (all []*reactor.Listener) {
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

// inheritedKinds are the FileDescriptorName= of sockets whose connections begin
// with a PROXY header, with TLS, or with both; all others are plain.
var inheritedKinds = map[string]reactor.Listener{
	"proxy": {Proxy: true}, "tls": {TLS: true}, "proxy-tls": {Proxy: true, TLS: true},
}

// Inherit makes the node accept clients from sockets that systemd holds. They
// stand for the configured addresses of their kind: listen_proxy for those named
// proxy, listen_tls for tls, listen_proxy_tls for proxy-tls, and listen for all
// others. Call it before Start.
func (n *Node) Inherit(sockets []daemon.Inherited) {
	for _, s := range sockets {
		n.inherit(inheritedKinds[s.Name], s.FD)
	}
}

// inherit puts a socket in the place of the configured addresses of its kind.
func (n *Node) inherit(kind reactor.Listener, fd int) {
	n.listen = slices.DeleteFunc(n.listen, func(l *reactor.Listener) bool {
		return l.Proxy == kind.Proxy && l.TLS == kind.TLS && l.Inherited == 0
	})
	n.listen = append(n.listen, &reactor.Listener{Proxy: kind.Proxy, TLS: kind.TLS, Inherited: fd})
}

// resolve takes the client addresses; the returned function gives up what the
// loops do not need once they listen.
func (n *Node) resolve() (release func(), err error) {
	var all []func()
	release = func() {
		for _, f := range all {
			f()
		}
	}
	for _, l := range n.listen {
		if l.TLS && n.shared.TLS == nil {
			release()
			return nil, errors.New("a systemd socket is for TLS, but no certificate is configured: set listen_tls, tls.cert and tls.key")
		}
		l.Share = n.cfg.SharePort
		f, err := l.Resolve()
		if err == nil {
			all = append(all, f)
		} else if n.converge != nil && n.heir == nil {
			n.converge.PostponeListener(l.Addr)
		}
		if err = n.explain(l, err); err == nil {
			err = l.Claim()
		}
		if err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

// explain says what to do about an address, also about one that was not in the
// configuration when that was checked.
func (n *Node) explain(l *reactor.Listener, err error) error {
	switch {
	case err == nil && l.Inherited > 0:
		return n.cfg.CheckClients(l.Addr)
	case err == nil || l.Inherited > 0:
		return err
	case errors.Is(err, unix.EACCES):
		return fmt.Errorf("%w; ports below 1024 need root: let systemd open the port (pushd.socket), or lower net.ipv4.ip_unprivileged_port_start with sysctl", err)
	case n.cfg.SharePort:
		return fmt.Errorf("%w; check whether another program uses the port, or choose another address with --listen (to share a port, all pushd processes must run as the same user and set --share-port)", err)
	}
	return fmt.Errorf("%w; is another pushd running? choose another address with --listen, or give all of them --share-port", err)
}
