package handshake

import (
	"cmp"
	"math"
	"net/http"
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// forwarded takes the client's address from the headers of a trusted proxy: the nearest
// hop that is not trusted itself. Such an address has port 0, which no socket has. That
// marks the connection as a proxy's, whose next request may be another client's.
func (h *Handshakes) forwarded(slot uint32, head []byte) {
	c := h.conns.Conn(slot)
	if h.conns.PeerOf(c).Port() != 0 && !h.networks.Trusted(h.conns.PeerOf(c).Addr()) {
		return
	}
	hops := wire.Forwarded(head)
	if h.conns.PeerOf(c).Port() != 0 && len(hops) == 0 {
		return
	}
	client := netip.IPv4Unspecified() // of a request without the header, after one with it
	if len(hops) == 0 {
		client = cmp.Or(c.SocketPeer(), client)
	}
	for _, client = range hops {
		if !h.networks.Trusted(client) {
			break
		}
	}
	h.conns.SetPeer(slot, c, netip.AddrPortFrom(client, 0))
}

var crowdedAddress = wire.HTTPError{Status: http.StatusTooManyRequests, Code: "address",
	Message: "this address has too many connections: close some, or ask the operator to raise the knob conns.address_max"}

// crowded refuses a request from an address with too many connections. A proxy has those
// of many clients, so who may name a client's address is not held to it.
func (h *Handshakes) crowded(slot uint32, r *wire.Request) bool {
	limit := h.node.Knobs.AddressMax.Get()
	if limit == 0 {
		return false
	}
	a := h.conns.PeerOf(h.conns.Conn(slot)).Addr()
	if h.counts.Addresses.Count(a) <= limit || h.networks.Trusted(a) {
		return false
	}
	e := crowdedAddress
	e.RetryAfter = h.retryAfter()
	h.reject(slot, push.CloseAddress, &e, r)
	return true
}

var deniedAddress = &wire.HTTPError{Status: http.StatusForbidden, Code: "denied",
	Message: "this address is blocked: ask the operator about the knobs conns.allow and conns.deny"}

// appFull refuses a user whose application has all the connections that it may.
func (h *Handshakes) appFull(slot uint32, r *wire.Request, user string) bool {
	a := h.node.Apps.Of(user)
	if a == nil || a.Conns.Load() < cmp.Or(a.ConnsMax.Get(), math.MaxInt64) {
		return false
	}
	a.Full.Add(1)
	h.out.SetRefusedApp(slot, a.Name)
	h.reject(slot, push.CloseAppFull, &wire.HTTPError{Status: http.StatusTooManyRequests, Code: push.CloseAppFull.String(), RetryAfter: h.retryAfter(),
		Message: "this application has too many connections on this node: try again later, or ask the operator to raise the knob " + a.ConnsMax.Name()}, r)
	return true
}
