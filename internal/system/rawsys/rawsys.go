// Package rawsys makes the system calls of event loops cheap for the Go
// scheduler. It is the only place that may use RawSyscall.
//
// An ordinary Syscall wakes the runtime's monitor thread when all processors
// were idle, which costs a lightly loaded loop more than the call itself. A raw
// call does not, but while it runs the scheduler is blind: a long row of raw
// calls starves other goroutines and delays the garbage collector. So only
// calls that cannot block go raw, and only Turn of them between two parks;
// beyond that the same call is made the ordinary way.
package rawsys

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Turn is the number of raw calls a Budget allows between two parks.
const Turn = 16

// Budget counts the raw calls of one goroutine since it last parked. The zero
// value is spent: it makes ordinary calls until Reset. Not safe for
// concurrent use.
type Budget struct{ left int }

// Reset allows Turn raw calls again. Call it right after the goroutine was
// parked, never in a loop that does not park.
func (b *Budget) Reset() { b.left = Turn }

// spend takes one raw call of the budget; false when an ordinary one is due.
func (b *Budget) spend() bool {
	if b == nil || b.left <= 0 {
		return false
	}
	b.left--
	return true
}

// An address becomes a number only in the argument list of the call itself:
// those functions are assembly, for which the compiler keeps what is pointed to,
// and no stack check lies between. With one there the stack could move, and the
// kernel would write into freed memory.
//
// Nothing that calls them is inlined, so that each system call has a stack
// check before it, where the scheduler can preempt.

// buffer makes the calls that take a descriptor, an address and a length.
//
//go:noinline
func (b *Budget) buffer(trap uintptr, fd int, p unsafe.Pointer, n int) (int, error) {
	if b.spend() {
		return result(unix.RawSyscall(trap, uintptr(fd), uintptr(p), uintptr(n)))
	}
	return result(unix.Syscall(trap, uintptr(fd), uintptr(p), uintptr(n)))
}

func result(n, _ uintptr, e unix.Errno) (int, error) {
	if e != 0 {
		return -1, e
	}
	return int(n), nil
}

// Read reads from a non-blocking descriptor. Errors are unix.Errno; EAGAIN
// comes back as it is. EINTR cannot happen on a call that does not sleep.
func (b *Budget) Read(fd int, p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	return b.buffer(unix.SYS_READ, fd, unsafe.Pointer(&p[0]), len(p))
}

// socket makes the calls that also take flags and an address, which is left out.
//
//go:noinline
func (b *Budget) socket(trap uintptr, fd int, p []byte, flags uintptr) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if b.spend() {
		return result(unix.RawSyscall6(trap, uintptr(fd), uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)), flags, 0, 0))
	}
	return result(unix.Syscall6(trap, uintptr(fd), uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)), flags, 0, 0))
}

// Recv is Read for a socket. It is cheaper, because it skips the kernel's checks for files.
func (b *Budget) Recv(fd int, p []byte) (int, error) { return b.socket(unix.SYS_RECVFROM, fd, p, 0) }

// Send writes to a non-blocking socket; it may take less than all.
func (b *Budget) Send(fd int, p []byte) (int, error) {
	return b.socket(unix.SYS_SENDTO, fd, p, unix.MSG_NOSIGNAL)
}

// Writev writes several pieces to a non-blocking descriptor in one call; at
// most 1024 of them.
func (b *Budget) Writev(fd int, iov []unix.Iovec) (int, error) {
	if len(iov) == 0 {
		return 0, nil
	}
	return b.buffer(unix.SYS_WRITEV, fd, unsafe.Pointer(&iov[0]), len(iov))
}

// Accept4 takes one connection from a non-blocking listener. sa may be nil when
// the peer's address is not wanted.
//
//go:noinline
func (b *Budget) Accept4(fd int, sa *unix.RawSockaddrAny, flags int) (int, error) {
	n := uint32(unsafe.Sizeof(unix.RawSockaddrAny{}))
	if b.spend() {
		return result(unix.RawSyscall6(unix.SYS_ACCEPT4, uintptr(fd), uintptr(unsafe.Pointer(sa)), uintptr(unsafe.Pointer(&n)), uintptr(flags), 0, 0))
	}
	return result(unix.Syscall6(unix.SYS_ACCEPT4, uintptr(fd), uintptr(unsafe.Pointer(sa)), uintptr(unsafe.Pointer(&n)), uintptr(flags), 0, 0))
}

// Getsockopt reads a socket option of n bytes into p; it does not sleep. It
// returns the number of bytes that the kernel wrote.
//
//go:noinline
func (b *Budget) Getsockopt(fd, level, name int, p unsafe.Pointer, n uint32) (int, error) {
	var err error
	if b.spend() {
		_, err = result(unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name), uintptr(p), uintptr(unsafe.Pointer(&n)), 0))
	} else {
		_, err = result(unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name), uintptr(p), uintptr(unsafe.Pointer(&n)), 0))
	}
	return int(n), err
}

// epollPoll is epoll_wait with a timeout of zero.
//
//go:noinline
func (b *Budget) epollPoll(epfd int, ev []unix.EpollEvent) (int, error) {
	if b.spend() {
		return result(unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(epfd), uintptr(unsafe.Pointer(&ev[0])), uintptr(len(ev)), 0, 0, 0))
	}
	return result(unix.Syscall6(unix.SYS_EPOLL_PWAIT, uintptr(epfd), uintptr(unsafe.Pointer(&ev[0])), uintptr(len(ev)), 0, 0, 0))
}

// BlockingEpollWait is epoll_wait by a raw call that sleeps, up to msec
// milliseconds (-1: for ever). It exists only for the floor that pushctl bench
// compares with: one thread that behaves like a C program.
//
// While it sleeps, the scheduler believes that the processor it holds is
// running Go code: a garbage collection or a stop of the world waits for it. So
// the program must run with the collector off, on a locked thread, and do
// nothing else. Never use it in a gateway.
//
//go:noinline
func BlockingEpollWait(epfd int, events []unix.EpollEvent, msec int) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(epfd), uintptr(unsafe.Pointer(&events[0])),
		uintptr(len(events)), uintptr(msec), 0, 0))
}

// RawRead and RawWrite are Recv and Send by unbudgeted raw calls, with the
// same restriction.
//
//go:noinline
func RawRead(fd int, p []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0))
}

// RawWrite is described at RawRead.
//
//go:noinline
func RawWrite(fd int, p []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), unix.MSG_NOSIGNAL, 0, 0))
}
