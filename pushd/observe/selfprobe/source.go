package selfprobe

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"github.com/pushfleet/pushfleet/pushd/cluster/address"
)

// route returns both ends of a connection to a listener on a host. ok is false if this machine has no way there.
func route(ctx context.Context, host string, listener netip.AddrPort) (from netip.Addr, to netip.AddrPort, ok bool) {
	if listener.Addr().IsLoopback() && !address.IsLoopback(host) {
		return from, to, false
	}
	if !listener.Addr().IsUnspecified() {
		host = listener.Addr().String()
	}
	c, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(host, strconv.Itoa(int(listener.Port())))) // sends nothing
	if err != nil {
		return from, to, false
	}
	defer c.Close()
	ip := func(a net.Addr) netip.Addr { return a.(*net.UDPAddr).AddrPort().Addr().Unmap() }
	return ip(c.LocalAddr()), netip.AddrPortFrom(ip(c.RemoteAddr()), listener.Port()), true
}

// bind gives a socket its source port before it connects.
func bind(socket syscall.RawConn, ip netip.Addr) (source netip.AddrPort, err error) {
	var local syscall.Sockaddr = &syscall.SockaddrInet6{Addr: ip.As16()}
	if ip.Is4() {
		local = &syscall.SockaddrInet4{Addr: ip.As4()}
	}
	closed := socket.Control(func(fd uintptr) {
		err = syscall.Bind(int(fd), local)
		if err == nil {
			local, err = syscall.Getsockname(int(fd))
		}
	})
	switch local := local.(type) {
	case *syscall.SockaddrInet4:
		source = netip.AddrPortFrom(ip, uint16(local.Port))
	case *syscall.SockaddrInet6:
		source = netip.AddrPortFrom(ip, uint16(local.Port))
	}
	return source, cmp.Or(closed, err)
}
