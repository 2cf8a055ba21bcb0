package reactor

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestListenDropsAreOurs fills two listen queues on one machine: that of the
// loop counts, that of somebody else does not.
func TestListenDropsAreOurs(t *testing.T) {
	r := start(t, Config{Loops: 1})
	// overflow connects more often than a queue of none takes.
	overflow := func(fd int) {
		t.Helper()
		addr, err := unix.Getsockname(fd)
		if err == nil {
			err = unix.Listen(fd, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 8 {
			c, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(c)
			_ = unix.Connect(c, addr) // it is under way
		}
	}
	other, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err == nil {
		defer unix.Close(other)
		err = unix.Bind(other, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	}
	if err != nil {
		t.Fatal(err)
	}
	r.do(func() { // nothing is accepted meanwhile
		overflow(other)
		if n := r.loop.ListenDrops(); n != 0 {
			t.Errorf("%d connections of somebody else were dropped here", n)
		}
		overflow(r.loop.lists[0].fd)
		n := r.loop.ListenDrops()
		if n == 0 {
			t.Error("nothing was dropped")
		}
		r.loop.unlisten()
		if again := r.loop.ListenDrops(); again < n {
			t.Errorf("%d dropped, then %d", n, again)
		}
	})
}
