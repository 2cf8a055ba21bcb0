package reactor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// adopt gives the loop one end of a new socket pair. Call it on the loop.
func (r *running) adopt(data uint64) (ours, peer int) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err == nil {
		r.t.Cleanup(func() { unix.Close(fds[1]) })
		err = r.loop.Adopt(fds[0], data)
	}
	if err != nil {
		r.t.Error(err)
	}
	return fds[0], fds[1]
}

func TestSkimDiscardsOnlyWritableEvents(t *testing.T) {
	r := start(t, Config{Loops: 1})
	r.do(func() {
		var peers [4]int
		for i := range peers {
			var fd int
			fd, peers[i] = r.adopt(uint64(i))
			defer r.loop.CloseFD(fd)
		}
		_, _ = unix.Write(peers[1], []byte("input"))
		_ = unix.Shutdown(peers[3], unix.SHUT_WR)
		if unread, err := r.loop.Skim(); err != nil || !slices.Equal(unread, []uint64{1, 3}) {
			t.Errorf("unread %v, %v; want the sockets with input and with a hang-up", unread, err)
		}
		if unread, err := r.loop.Skim(); err != nil || len(unread) > 0 {
			t.Errorf("unread %v, %v in the second call", unread, err)
		}
	})
}

// After Leave, each socket is taken out of the epoll set and closed, although a successor has a copy.
func TestLeaveReleasesSocketsOneByOne(t *testing.T) {
	l, err := New(Config{Loops: 1, Later: true, Clock: NewClock(), Knobs: start(t, Config{Loops: 1}).loop.Knobs})
	if err != nil {
		t.Fatal(err)
	}
	r := &running{t: t, spy: &spy{loop: l}, done: make(chan struct{})}
	go func() { l.Run(r.spy, func(error) {}); close(r.done) }()
	const data = 0xabcdef123456
	var peer, successor, set int
	r.do(func() {
		var fd int
		fd, peer = r.adopt(data)
		successor, _ = unix.Dup(fd)
		for n := range 1024 { // a copy of the epoll descriptor keeps the set open for inspection
			if info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", n)); strings.Contains(string(info), fmt.Sprintf("%x", data)) {
				set, _ = unix.Dup(n)
				break
			}
		}
		l.Call(func() { l.Leave([]int32{int32(fd)}) })
	})
	if <-r.done; set == 0 {
		t.Fatal("no epoll set has the socket")
	}
	defer unix.Close(set)
	if err := l.Do(context.Background(), func() {}); !errors.Is(err, ErrEnded) {
		t.Errorf("a call after Leave: %v", err)
	}
	if info, err := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", set)); err != nil || strings.Contains(string(info), fmt.Sprintf("%x", data)) {
		t.Errorf("the socket is still watched: %s, %v", info, err)
	}
	unix.Close(successor)
	if n, err := unix.Read(peer, make([]byte, 1)); n != 0 || err != nil {
		t.Errorf("the socket is still open: %d, %v", n, err)
	}
}

// A handover is one long call. The rest of its turn must not use a time that precedes the inherited timestamps.
func TestListenUpdatesTheClock(t *testing.T) {
	r := start(t, Config{Loops: 1, Later: true})
	r.do(func() {
		inherited := r.loop.Clock.Now()
		if err := r.loop.Listen(nil, 0); err != nil || r.loop.Now() < inherited {
			t.Errorf("the time is %d, want at least %d; %v", r.loop.Now(), inherited, err)
		}
	})
}

func TestLastCallBeforeLeaveSucceeds(t *testing.T) {
	knobs := start(t, Config{Loops: 1}).loop.Knobs
	for range 50 {
		l, err := New(Config{Loops: 1, Later: true, Clock: NewClock(), Knobs: knobs})
		if err != nil {
			t.Fatal(err)
		}
		go l.Run(&spy{loop: l}, func(error) {})
		if err := l.Do(endedFirst{context.Background(), l}, func() { l.Leave(nil) }); err != nil {
			t.Fatal(err)
		}
	}
}

// endedFirst holds up the caller of Do until the loop has ended, as a busy machine can.
type endedFirst struct {
	context.Context
	loop *Loop
}

func (c endedFirst) Done() <-chan struct{} {
	<-c.loop.ended
	return nil
}
