package handover

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func pair(t *testing.T) (a, b *Link) {
	t.Helper()
	a, b, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b
}

// The limit on descriptors in flight holds only without privileges, so the test runs
// itself in a process that gives them up.
func TestSendWaitsWhileTooManyDescriptorsAreInFlight(t *testing.T) {
	const inChild, limit, nobody = "HANDOVER_TEST_CHILD", 64, 65534
	if os.Getenv(inChild) == "" {
		cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inChild+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: limit}); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		if err := syscall.Setuid(nobody); err != nil {
			t.Fatal(err)
		}
	}
	other, unread := pair(t) // the link of another loop
	for range limit + 1 {
		if err := other.Say(KindConn, nil, int(os.Stdin.Fd())); err != nil {
			t.Fatal(err)
		}
	}
	a, b := pair(t)
	a.Add(KindConn, nil, int(os.Stdin.Fd()))
	if all, err := a.Try(); all || err != nil {
		t.Fatalf("Try over the limit: %t, %v; want false and no error", all, err)
	}
	a.Patience(10 * inFlightPoll)
	if err := a.Flush(); !errors.Is(err, unix.ETOOMANYREFS) {
		t.Fatalf("Flush over the limit: %v", err)
	}
	a.Patience(0)
	sent := make(chan error)
	go func() { sent <- a.Flush() }()
	unread.Close()
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.Next(); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Take(); err != nil {
		t.Error(err)
	}
}

func TestRetainedDescriptorIsSentAfterClose(t *testing.T) {
	a, b := pair(t)
	closed, peer := pair(t)
	a.Add(KindConn, nil, closed.FD)
	a.Retain(closed.FD)
	closed.Close()
	if err := a.Flush(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.Next(); err != nil {
		t.Fatal(err)
	}
	fd, err := b.Take()
	if err != nil {
		t.Fatal(err)
	}
	got := &Link{FD: fd}
	if err := got.Say(KindStep, nil); err != nil {
		t.Fatal(err)
	}
	got.Close()
	if k, _, err := peer.Next(); k != KindStep || err != nil {
		t.Errorf("%d, %v: another socket was sent", k, err)
	}
	if _, _, err := peer.Next(); err == nil {
		t.Error("the link keeps its copy")
	}
}
