package conn

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// addresses counts the connections of the node by the address of their client, while
// conns.address_max is set: it has one entry for each that is connected, else none.
type addresses struct {
	some atomic.Bool // there are entries
	mu   sync.Mutex
	Of   map[netip.Addr]int32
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
	if a.Of == nil {
		a.Of = map[netip.Addr]int32{}
	}
	of = site(of)
	if a.Of[of] += n; a.Of[of] <= 0 {
		delete(a.Of, of)
	}
	a.some.Store(len(a.Of) > 0)
}

// Count returns the number of connections from an address.
func (a *addresses) Count(of netip.Addr) int64 {
	if !a.some.Load() {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return int64(a.Of[site(of)])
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
func (r *Records) countPeer(slot uint32, c *Conn) {
	if r.Knobs.AddressMax.Get() > 0 {
		r.Shared.Addresses.add(r.PeerOf(c).Addr(), 1)
		r.sited.set(slot)
	}
}

func (r *Records) uncountPeer(slot uint32, c *Conn) {
	if r.sited.has(slot) {
		r.Shared.Addresses.add(r.PeerOf(c).Addr(), -1)
		r.sited.clear(slot)
	}
}

// Denied tells whether the operator wants no clients of an address.
func (r *Records) Denied(a netip.Addr) bool {
	allow, longAllow := r.Knobs.Allow.Get(), r.Shared.Allow.Get()
	allowed := len(allow)+len(longAllow) == 0 || within(allow, a) || longAllow.Contains(a)
	return (!allowed || within(r.Knobs.Deny.Get(), a) || r.Shared.Deny.Get().Contains(a)) && !r.Trusted(a)
}

// Trusted reports whether an address is in proxy_trusted.
func (r *Records) Trusted(a netip.Addr) bool { return within(r.ProxyTrusted, a) }

func within(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a.Unmap().WithZone("")) })
}
