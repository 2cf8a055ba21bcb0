package listeners

import (
	"net/netip"
	"slices"

	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Inherit replaces configured addresses with the sockets that systemd holds. A socket whose FileDescriptorName is proxy
// stands for listen_proxy, tls for listen_tls, proxy-tls for listen_proxy_tls, and any other for listen.
func (s *Set) Inherit(sockets []daemon.Inherited) {
	for _, socket := range sockets {
		both := socket.Name == "proxy-tls"
		s.inherit(socket.FD, both || socket.Name == "proxy", both || socket.Name == "tls")
	}
}

func (s *Set) inherit(fd int, proxy, tls bool) {
	s.all = slices.DeleteFunc(s.all, func(l *reactor.Listener) bool {
		return l.Proxy == proxy && l.TLS == tls && l.Inherited == 0
	})
	s.all = append(s.all, &reactor.Listener{Proxy: proxy, TLS: tls, Inherited: fd})
}

// Introduce describes the listeners to a successor.
func (s *Set) Introduce() (all []handover.Listener) {
	for _, l := range s.all {
		all = append(all, handover.Listener{Asked: s.asked[l], Addr: l.Addr.String(), Proxy: l.Proxy, TLS: l.TLS, Inherited: l.Inherited > 0, FD: l.Inherited})
	}
	return all
}

// Adopt matches the configured listeners with a predecessor's, and adds those that it had from systemd.
func (s *Set) Adopt(previous []handover.Listener) {
	for _, had := range previous {
		at, err := netip.ParseAddrPort(had.Addr)
		if err != nil {
			continue
		}
		if had.Inherited {
			s.inherit(had.FD, had.Proxy, had.TLS)
			continue
		}
		kept := func(l *reactor.Listener) bool { return s.asked[l] == had.Asked }
		for _, l := range s.all {
			l.Replaces = l.Replaces || overlap(l.Addr, at) && !slices.ContainsFunc(s.all, kept)
		}
		for _, l := range s.all {
			if !l.Taken && l.Proxy == had.Proxy && l.TLS == had.TLS && kept(l) {
				l.Addr, l.Taken = at, true
				break
			}
		}
	}
}

// overlap reports whether two addresses differ, but one of them covers all interfaces on the port of the other.
func overlap(a, b netip.AddrPort) bool {
	return a != b && a.Port() == b.Port() && (a.Addr().IsUnspecified() || b.Addr().IsUnspecified())
}

// ClaimAdopted claims the addresses of Adopt, once the predecessor has called Unclaim.
func (s *Set) ClaimAdopted() {
	for _, l := range s.all {
		if l.Taken && !l.Share {
			_ = l.Claim() // there is no error when the address is ours
		}
	}
}
