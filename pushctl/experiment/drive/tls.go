package drive

import (
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// handshakes makes TLS clients whose handshakes cost a shadow what the mirrored ones cost production.
type handshakes struct {
	target  netip.AddrPort // invalid if the shadow has no usable TLS listener
	configs map[teewire.TLS]*tls.Config
	tickets [2]atomic.Pointer[tls.ClientSessionState] // the latest of TLS 1.3 and of 1.2, which all clients share
}

func (h *handshakes) config(kind teewire.TLS) *tls.Config {
	if c := h.configs[kind]; c != nil {
		return c
	}
	// The certificate is not checked: it names production's host, not the shadow's address.
	c := &tls.Config{InsecureSkipVerify: true, ServerName: h.target.Addr().String()}
	cache := ticketCache{latest: &h.tickets[0], resume: kind&teewire.TLSResumed != 0}
	if kind&teewire.TLS12 != 0 {
		c.MaxVersion = tls.VersionTLS12
		cache.latest = &h.tickets[1]
	}
	if kind&teewire.TLSHybrid == 0 {
		c.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	}
	c.ClientSessionCache = cache
	if h.configs == nil {
		h.configs = map[teewire.TLS]*tls.Config{}
	}
	h.configs[kind] = c
	return c
}

type ticketCache struct {
	latest *atomic.Pointer[tls.ClientSessionState]
	resume bool
}

// Get implements tls.ClientSessionCache.
func (c ticketCache) Get(string) (*tls.ClientSessionState, bool) {
	ticket := c.latest.Load()
	return ticket, c.resume && ticket != nil
}

// Put implements tls.ClientSessionCache.
func (c ticketCache) Put(_ string, ticket *tls.ClientSessionState) {
	if ticket != nil {
		c.latest.Store(ticket)
	}
}

// tlsAddr returns the shadow's TLS listener at the IP address of its plain listener, unless a firewall blocks it.
func tlsAddr(s *pushdapi.Stats, ip netip.Addr) netip.AddrPort {
	for _, text := range s.ClientsTLS {
		a, err := netip.ParseAddrPort(text)
		if err != nil || slices.Contains(s.ClientsProxy, text) || !a.Addr().IsUnspecified() && a.Addr().Unmap() != ip {
			continue
		}
		a = netip.AddrPortFrom(ip, a.Port())
		conn, err := net.DialTimeout("tcp", a.String(), 3*time.Second)
		if err == nil {
			conn.Close()
			return a
		}
	}
	return netip.AddrPort{}
}
