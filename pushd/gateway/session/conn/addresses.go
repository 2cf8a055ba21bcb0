package conn

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// addresses counts the connections of the node by the address of their client, while
// conns.address_max is set: it has one entry for each that is connected, else none.
type addresses struct {
	some   atomic.Bool // there are entries
	mu     sync.Mutex
	counts map[netip.Addr]int32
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
	if a.counts == nil {
		a.counts = map[netip.Addr]int32{}
	}
	of = site(of)
	if a.counts[of] += n; a.counts[of] <= 0 {
		delete(a.counts, of)
	}
	a.some.Store(len(a.counts) > 0)
}

// Count returns the number of connections from an address.
func (a *addresses) Count(of netip.Addr) int64 {
	if !a.some.Load() {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return int64(a.counts[site(of)])
}

// SiteOf returns the address under which conns.address_max counts a connection. It is not valid for a trusted proxy.
func (r *Records) SiteOf(c *Conn) netip.Addr {
	addr := r.PeerOf(c).Addr()
	if r.networks.Trusted(addr) {
		return netip.Addr{}
	}
	return site(addr)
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
	if r.node.Knobs.AddressMax.Get() > 0 {
		r.counts.Addresses.add(r.PeerOf(c).Addr(), 1)
		r.sited.set(slot)
	}
}

func (r *Records) uncountPeer(slot uint32, c *Conn) {
	if r.sited.has(slot) {
		r.counts.Addresses.add(r.PeerOf(c).Addr(), -1)
		r.sited.clear(slot)
	}
}

// SetPeer replaces the address of a client, and counts it for conns.address_max.
func (r *Records) SetPeer(slot uint32, c *Conn, a netip.AddrPort) {
	r.freePeer(slot, c)
	r.writePeer(c, a)
	r.countPeer(slot, c)
}

func (r *Records) writePeer(c *Conn, a netip.AddrPort) {
	c.port = a.Port()
	ip := a.Addr().Unmap()
	if ip.Is4() {
		c.peer = ip.As4()
		return
	}
	if ref, ok := r.Buffers.Alloc(16); ok && ip.IsValid() {
		b := ip.As16()
		copy(r.Buffers.Bytes(ref, 16), b[:])
		c.peer = [4]byte{byte(ref), byte(ref >> 8), byte(ref >> 16), byte(ref >> 24)}
		c.Set(flagPeer6)
	}
}

// PeerOf returns the address of a client.
func (r *Records) PeerOf(c *Conn) netip.AddrPort {
	if c.Is(flagPeer6) {
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(r.Buffers.Bytes(c.peerRef(), 16))), c.port)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(c.peer), c.port)
}

// freePeer undoes SetPeer.
func (r *Records) freePeer(slot uint32, c *Conn) {
	r.uncountPeer(slot, c)
	if c.Is(flagPeer6) {
		r.Buffers.Free(c.peerRef())
		c.Clear(flagPeer6)
		c.peer = [4]byte{}
	}
}

func (c *Conn) peerRef() slab.Ref {
	return slab.Ref(c.peer[0]) | slab.Ref(c.peer[1])<<8 | slab.Ref(c.peer[2])<<16 | slab.Ref(c.peer[3])<<24
}
