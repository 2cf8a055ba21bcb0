package testmachine

import (
	"errors"
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// Address reserves a loopback address until the test ends, for a server whose address must be known
// before it starts or must survive a restart. Connections are refused while no server listens.
//
// A socket holds the port without listening, so the kernel gives the port to no other test. A server
// can still listen there if it sets SO_REUSEADDR, as Go's listeners do.
func Address(t testing.TB) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	if err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.(*unix.SockaddrInet4).Port)
}
