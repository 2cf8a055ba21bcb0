package reactor

import (
	"fmt"
	"net"
	"net/netip"
)

// The loops of a node share its client addresses by SO_REUSEPORT, so the
// kernel lets another process of the same user in whether the first wants it or
// not, and half of the users would be gone without a word. A node that does not
// share says so by a name beside the port, an abstract socket, which lives in
// the same network namespace and ends with the process.
func claimName(a netip.AddrPort) string { return "@pushd " + a.String() }

// Claim takes an address that Resolve has found for this node alone, or makes
// sure that nobody has. Sockets made elsewhere are shared by no other means than
// being passed on.
func (l *Listener) Claim() error {
	switch {
	case l.Inherited > 0:
		return nil
	case !l.Share:
		// Whoever has the name already has not got the port: that is ours.
		l.claim, _ = net.Listen("unix", claimName(l.Addr))
		return nil
	}
	for _, ip := range []netip.Addr{l.Addr.Addr(), netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		a := netip.AddrPortFrom(ip, l.Addr.Port())
		if c, err := net.Dial("unix", claimName(a)); err == nil {
			c.Close()
			return fmt.Errorf("%s is in use by a pushd process that was started without --share-port: restart that process with --share-port, or choose another address with --listen", a)
		}
	}
	return nil
}

// Unclaim gives the address back.
func (l *Listener) Unclaim() {
	if l.claim != nil {
		l.claim.Close()
		l.claim = nil
	}
}
