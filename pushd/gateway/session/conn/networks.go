package conn

import (
	"net/netip"
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
)

// Networks decides which addresses are proxies, and which may connect.
type Networks struct {
	Proxies     []netip.Prefix  // proxy_trusted
	Allow, Deny netlist.Current // add to the knobs conns.allow and conns.deny

	allowKnob, denyKnob, plainKnob *knob.List[netip.Prefix]
}

// Denied reports whether the operator wants no clients of an address.
func (n *Networks) Denied(a netip.Addr) bool {
	allow, longAllow := n.allowKnob.Get(), n.Allow.Get()
	allowed := len(allow)+len(longAllow) == 0 || within(allow, a) || longAllow.Contains(a)
	return (!allowed || within(n.denyKnob.Get(), a) || n.Deny.Get().Contains(a)) && !n.Trusted(a)
}

// Trusted reports whether an address is that of a proxy.
func (n *Networks) Trusted(a netip.Addr) bool { return within(n.Proxies, a) }

// AllowsPlain reports whether the operator accepts connections without TLS from an address.
func (n *Networks) AllowsPlain(a netip.Addr) bool {
	return a.Unmap().IsLoopback() || n.Trusted(a) || within(n.plainKnob.Get(), a)
}

func within(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a.Unmap().WithZone("")) })
}
