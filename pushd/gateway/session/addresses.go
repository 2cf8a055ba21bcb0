package session

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// addresses counts the connections of the node by the address of their client, while
// conns.address_max is set: it has one entry for each that is connected, else none.
type addresses struct {
	some atomic.Bool // there are entries
	mu   sync.Mutex
	of   map[netip.Addr]int32
}

// site is what counts as one address: of IPv6 the network that one customer is given.
func site(a netip.Addr) netip.Addr {
	if a = a.Unmap(); a.Is6() {
		p, _ := a.WithZone("").Prefix(64)
		return p.Addr()
	}
	return a
}

func (a *addresses) add(of netip.Addr, n int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.of == nil {
		a.of = map[netip.Addr]int32{}
	}
	of = site(of)
	if a.of[of] += n; a.of[of] <= 0 {
		delete(a.of, of)
	}
	a.some.Store(len(a.of) > 0)
}

func (a *addresses) count(of netip.Addr) int64 {
	if !a.some.Load() {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return int64(a.of[site(of)])
}

// bits are slots.
type bits []uint64

func (b bits) has(i uint32) bool { return int(i/64) < len(b) && b[i/64]&(1<<(i%64)) != 0 }

func (b *bits) set(i uint32) {
	for int(i/64) >= len(*b) {
		*b = append(*b, 0)
	}
	(*b)[i/64] |= 1 << (i % 64)
}

func (b bits) clear(i uint32) { b[i/64] &^= 1 << (i % 64) }

// countPeer counts a connection for its address, until uncountPeer.
func (r *records) countPeer(slot uint32, c *Conn) {
	if r.Knobs.AddressMax.Get() > 0 {
		r.Shared.addresses.add(r.peerOf(c).Addr(), 1)
		r.sited.set(slot)
	}
}

func (r *records) uncountPeer(slot uint32, c *Conn) {
	if r.sited.has(slot) {
		r.Shared.addresses.add(r.peerOf(c).Addr(), -1)
		r.sited.clear(slot)
	}
}

// forwarded takes the client's address from the headers of a trusted proxy: the nearest
// hop that is not trusted itself. Such an address has port 0, which no socket has. That
// marks the connection as a proxy's, whose next request may be another client's.
func (h *handshakes) forwarded(slot uint32, head []byte) {
	c := &h.conns[slot]
	if c.port != 0 && !h.trusted(h.peerOf(c).Addr()) {
		return
	}
	hops := wire.Forwarded(head)
	if c.port != 0 && len(hops) == 0 {
		return
	}
	client := netip.IPv4Unspecified() // of a request without the header, after one with it
	if len(hops) == 0 {
		switch a, _ := unix.Getpeername(int(c.fd)); a := a.(type) {
		case *unix.SockaddrInet4:
			client = netip.AddrFrom4(a.Addr)
		case *unix.SockaddrInet6:
			client = netip.AddrFrom16(a.Addr)
		}
	}
	for _, client = range hops {
		if !h.trusted(client) {
			break
		}
	}
	h.freePeer(slot, c)
	h.setPeer(slot, c, netip.AddrPortFrom(client, 0))
}

var crowdedAddress = wire.HTTPError{Status: http.StatusTooManyRequests, Code: "address",
	Message: "this address has too many connections: close some, or ask the operator to raise the knob conns.address_max"}

// crowded refuses a request from an address with too many connections. A proxy has those
// of many clients, so who may name a client's address is not held to it.
func (h *handshakes) crowded(slot uint32, r *wire.Request) bool {
	limit := h.Knobs.AddressMax.Get()
	if limit == 0 {
		return false
	}
	a := h.peerOf(&h.conns[slot]).Addr()
	if h.Shared.addresses.count(a) <= limit || h.trusted(a) {
		return false
	}
	e := crowdedAddress
	e.RetryAfter = h.retryAfter()
	h.reject(slot, push.CloseAddress, &e, r)
	return true
}

var deniedAddress = &wire.HTTPError{Status: http.StatusForbidden, Code: "denied",
	Message: "this address is blocked: ask the operator about the knobs conns.allow and conns.deny"}

// denied tells whether the operator wants no clients of an address.
func (r *records) denied(a netip.Addr) bool {
	allow := r.Knobs.Allow.Get()
	return (within(r.Knobs.Deny.Get(), a) || len(allow) > 0 && !within(allow, a)) && !r.trusted(a)
}

func (r *records) trusted(a netip.Addr) bool { return within(r.ProxyTrusted, a) }

func within(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a.Unmap().WithZone("")) })
}

// readNetwork reads a network, or an address for itself.
func readNetwork(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if a, notOne := netip.ParseAddr(text); notOne == nil {
		p, err = a.Prefix(a.BitLen())
	}
	if err != nil {
		return p, errors.New("is not an address or network such as 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32")
	}
	if p.Addr().Is4In6() && p.Bits() >= 96 { // as logs of other servers print them
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p, nil
}
