package rawsys

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPeer(t *testing.T) {
	want := netip.MustParseAddr("127.0.0.9")
	f := func(family int, to unix.Sockaddr) {
		t.Helper()
		fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err == unix.EAFNOSUPPORT {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
		if got := Peer(fd); got.IsValid() {
			t.Errorf("a socket without a peer has %v", got)
		}
		if err := unix.Connect(fd, to); err != nil || Peer(fd) != want {
			t.Errorf("got %v, %v, want %v", Peer(fd), err, want)
		}
	}
	f(unix.AF_INET, &unix.SockaddrInet4{Addr: want.As4(), Port: 9})
	f(unix.AF_INET6, &unix.SockaddrInet6{Addr: want.As16(), Port: 9})
}
