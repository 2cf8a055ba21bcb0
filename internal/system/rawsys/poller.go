package rawsys

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Poller is an epoll instance whose owner parks in Go's own netpoller: the
// epoll descriptor itself is what the runtime waits for. The owner is one
// goroutine; only Wake may be called by others.
type Poller struct {
	// Budget is for the owner's calls; Wait resets it.
	Budget Budget
	// BeforePark, when set, is asked each time nothing is ready: true parks,
	// false returns from Wait with no events. A loop announces there that it
	// sleeps and looks at its inbox once more.
	BeforePark func() bool

	epfd   int
	file   *os.File
	raw    syscall.RawConn
	events []unix.EpollEvent
	n      int
	err    error
	wait   func(uintptr) bool
}

// NewPoller makes a Poller that returns at most n events at a time.
func NewPoller(n int) (*Poller, error) {
	epfd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	if err := unix.SetNonblock(epfd, true); err != nil {
		unix.Close(epfd)
		return nil, fmt.Errorf("epoll: %w", err)
	}
	p := &Poller{epfd: epfd, events: make([]unix.EpollEvent, n)}
	p.file = os.NewFile(uintptr(epfd), "epoll")
	if p.raw, err = p.file.SyscallConn(); err != nil {
		p.file.Close()
		return nil, fmt.Errorf("epoll: %w", err)
	}
	p.wait = p.ready
	return p, nil
}

func event(events uint32, data uint64) unix.EpollEvent {
	return unix.EpollEvent{Events: events, Fd: int32(uint32(data)), Pad: int32(uint32(data >> 32))}
}

// Data returns what was given to Add.
func Data(ev *unix.EpollEvent) uint64 { return uint64(uint32(ev.Fd)) | uint64(uint32(ev.Pad))<<32 }

// Add watches fd.
func (p *Poller) Add(fd int, events uint32, data uint64) error {
	ev := event(events, data)
	return os.NewSyscallError("epoll_ctl add", unix.EpollCtl(p.epfd, unix.EPOLL_CTL_ADD, fd, &ev))
}

// Mod changes what is watched of fd.
func (p *Poller) Mod(fd int, events uint32, data uint64) error {
	ev := event(events, data)
	return os.NewSyscallError("epoll_ctl mod", unix.EpollCtl(p.epfd, unix.EPOLL_CTL_MOD, fd, &ev))
}

// Del stops watching fd. Closing the last descriptor of a socket does the same.
func (p *Poller) Del(fd int) error {
	return os.NewSyscallError("epoll_ctl del", unix.EpollCtl(p.epfd, unix.EPOLL_CTL_DEL, fd, nil))
}

// Wait parks the goroutine until something is ready and returns it; the slice
// is valid until the next call. It may return no events after a Wake.
func (p *Poller) Wait() ([]unix.EpollEvent, error) {
	p.n, p.err = 0, nil
	switch err := p.raw.Read(p.wait); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		p.Budget.Reset()
		return nil, p.file.SetReadDeadline(time.Time{})
	case err != nil:
		return nil, err
	}
	return p.events[:p.n], p.err
}

// ready is asked by the netpoller before it parks the goroutine, and after.
// Nothing may park elsewhere: the runtime sees the epoll descriptor
// edge-triggered, and an edge that nobody looks at is lost.
func (p *Poller) ready(uintptr) bool {
	p.Budget.Reset()
	if p.n, p.err = p.poll(); p.n > 0 || p.err != nil {
		return true
	}
	if p.BeforePark == nil {
		return false
	}
	return !p.BeforePark()
}

// Poll returns what is ready now, without waiting.
func (p *Poller) Poll() ([]unix.EpollEvent, error) {
	var err error
	p.n, err = p.poll()
	return p.events[:p.n], err
}

func (p *Poller) poll() (int, error) {
	n, err := p.Budget.epollPoll(p.epfd, p.events)
	if errors.Is(err, unix.EINTR) {
		err = nil
	}
	return max(0, n), err
}

// Wake makes Wait return, or its next call, from any goroutine. A deadline that
// has passed tells the scheduler without a system call, and needs no descriptor
// that loops with tables of their own would have to share.
func (p *Poller) Wake() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) }

// Close ends a Wait that is under way with an error and frees the descriptors.
func (p *Poller) Close() error { return p.file.Close() }

// Timer is a timerfd on CLOCK_MONOTONIC. Watched by a Poller, edge-triggered,
// it ends Wait to within microseconds, where the runtime's own timers round
// short sleeps of an idle process up to a millisecond. It never needs to be
// read.
type Timer struct {
	fd   int
	spec unix.ItimerSpec
}

// NewTimer makes a Timer that is not set.
func NewTimer() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd: %w", err)
	}
	return &Timer{fd: fd}, nil
}

// FD is what to give to Poller.Add, with EPOLLIN|EPOLLET.
func (t *Timer) FD() int { return t.fd }

// Set makes the Timer fire once at ns on CLOCK_MONOTONIC, at once if that has
// passed; 0 unsets it. b is the budget of the calling goroutine and may be nil.
//
//go:noinline
func (t *Timer) Set(b *Budget, ns int64) error {
	t.spec.Value = unix.NsecToTimespec(ns)
	var err error
	if b.spend() {
		_, err = result(unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(t.fd), unix.TFD_TIMER_ABSTIME, uintptr(unsafe.Pointer(&t.spec)), 0, 0, 0))
	} else {
		_, err = result(unix.Syscall6(unix.SYS_TIMERFD_SETTIME, uintptr(t.fd), unix.TFD_TIMER_ABSTIME, uintptr(unsafe.Pointer(&t.spec)), 0, 0, 0))
	}
	return err
}

// Close frees the descriptor in the caller's table.
func (t *Timer) Close() error { return unix.Close(t.fd) }
