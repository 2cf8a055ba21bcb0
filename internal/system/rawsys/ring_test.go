package rawsys

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func newRing(t *testing.T) *Ring {
	r, err := NewRing()
	if err != nil {
		t.Skip("this machine has no io_uring: ", err)
	}
	t.Cleanup(r.Close)
	return r
}

func TestRingSendsToEachSocket(t *testing.T) {
	r := newRing(t)
	var from, to [RingSize]int
	for i := range from {
		from[i], to[i] = pair(t)
	}
	got := make([]byte, 64)
	for round := range 3 * RingSize { // the queues wrap at many positions
		sends := make([]Send, 1+round%RingSize)
		for i := range sends {
			sends[i] = Send{FD: from[i], Data: fmt.Appendf(nil, "%d to %d", round, i)}
		}
		done := make(chan int)
		go func() { // on a thread that then ends
			runtime.LockOSThread()
			done <- r.Send(sends)
		}()
		if n := <-done; n != len(sends) {
			t.Fatalf("%d of %d sends were made", n, len(sends))
		}
		for i, s := range sends {
			n, err := unix.Read(to[i], got)
			if err != nil || s.Err != nil || s.N != n || !bytes.Equal(got[:n], s.Data) {
				t.Fatalf("%+v arrived as %d bytes, %v", s, n, err)
			}
		}
	}
}

// A socket that is full or broken neither blocks the call nor stops the other sends.
func TestRingReportsEachFailure(t *testing.T) {
	r := newRing(t)
	tight, tightPeer := pair(t)
	broken, _ := pair(t)
	good, _ := pair(t)
	if err := unix.Shutdown(broken, unix.SHUT_WR); err != nil {
		t.Fatal(err)
	}
	large, small := make([]byte, 8<<20), bytes.Repeat([]byte("x"), 3)
	sends := []Send{{FD: tight, Data: large}, {FD: tight, Data: small}, {FD: broken, Data: small}, {FD: -1, Data: small}, {FD: good, Data: small}}
	if n := r.Send(sends); n != len(sends) {
		t.Fatalf("%d of %d sends were made", n, len(sends))
	}
	for i, want := range []error{nil, unix.EAGAIN, unix.EPIPE, unix.EBADF, nil} {
		if sends[i].Err != want {
			t.Errorf("send %d: %v, want %v", i, sends[i].Err, want)
		}
	}
	arrived := 0
	for n, _ := unix.Read(tightPeer, large); n > 0; n, _ = unix.Read(tightPeer, large) {
		arrived += n
	}
	if arrived != sends[0].N || arrived == len(large) {
		t.Errorf("%d bytes arrived, and %d of %d were reported as sent", arrived, sends[0].N, len(large))
	}
}
