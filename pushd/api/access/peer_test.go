package access

import (
	"io"
	"net"
	"testing"
)

func TestClosedPeerHasNoRights(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f := func(name string, allowed bool, end func(*net.TCPConn) error) {
		t.Helper()
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(err)
		defer l.Close()
		// An address of its own keeps other tests from taking the port after a reset.
		client, err := net.DialTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 83, 2)}, l.Addr().(*net.TCPAddr))
		check(err)
		defer client.Close()
		server, err := l.Accept()
		check(err)
		defer server.Close()
		ctx := Loopback(t.Context(), server)
		check(end(client))
		_, _ = io.Copy(io.Discard, server) // until the close or the reset has arrived
		if err := From(ctx).NeedRole("operate"); (err == nil) != allowed {
			t.Errorf("%s: %v", name, err)
		}
		if actor := Actor(ctx); (actor != "a local user") != allowed {
			t.Errorf("%s: the actor is %s", name, actor)
		}
		check(From(ctx).NeedCall("send")) // every local user may publish
	}
	reset := func(c *net.TCPConn) error {
		check(c.SetLinger(0))
		return c.Close()
	}
	closeLater := func(c io.Closer, err error) error {
		if err == nil {
			t.Cleanup(func() { c.Close() })
		}
		return err
	}
	f("half-closed", true, (*net.TCPConn).CloseWrite)
	f("closed", false, (*net.TCPConn).Close)
	f("reset", false, reset)
	f("replaced by a listener", false, func(c *net.TCPConn) error {
		check(reset(c))
		return closeLater(net.Listen("tcp", c.LocalAddr().String()))
	})
	f("replaced by another connection", false, func(c *net.TCPConn) error {
		check(reset(c))
		return closeLater(net.DialTCP("tcp", c.LocalAddr().(*net.TCPAddr), c.RemoteAddr().(*net.TCPAddr)))
	})
}
