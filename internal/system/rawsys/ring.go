package rawsys

import (
	"errors"
	"os"
	"reflect"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// RingSize is the number of sends that a Ring makes in one system call.
const RingSize = 64

// Send is one write to a non-blocking socket, and its result as from Budget.Send.
type Send struct {
	FD   int
	Data []byte // not empty
	N    int
	Err  error
}

// Ring is an io_uring instance that only sends. Every send is marked MSG_DONTWAIT, so the kernel completes it
// during the system call, starts no worker thread, and keeps no buffer. A Ring is for one goroutine at a time,
// which may change threads.
type Ring struct {
	fd             int
	rings, entries []byte // shared with the kernel
	submissions    *[RingSize]submission
	completions    *[2 * RingSize]completion
	// The indexes of the two queues. They only grow, and wrap.
	sqHead, sqTail, cqHead, cqTail *atomic.Uint32
}

// The structures and constants of linux/io_uring.h.
type (
	ringParams struct {
		sqEntries, cqEntries, flags uint32
		_                           [7]uint32
		sq                          struct {
			head, tail uint32
			_          [4]uint32
			array      uint32
			_          [3]uint32
		}
		cq struct {
			head, tail uint32
			_          [3]uint32
			entries    uint32
			_          [4]uint32
		}
	}
	submission struct {
		op            uint8
		_             [3]uint8
		fd            int32
		_, address    uint64
		length, flags uint32
		index         uint64
		_             [3]uint64
	}
	completion struct {
		index  uint64
		result int32
		_      uint32
	}
)

const (
	setupSubmitAll   = 1 << 7 // a failed send does not stop the following sends
	setupCoopTaskrun = 1 << 8 // no interrupts for completions; needs Linux 5.19
	offsetEntries    = 0x10000000
	opSend           = 26
	enterGetEvents   = 1
)

// NewRing fails if the kernel is too old, or if a sysctl or a seccomp filter forbids io_uring.
func NewRing() (_ *Ring, err error) {
	p := ringParams{flags: setupSubmitAll | setupCoopTaskrun}
	fd, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, RingSize, uintptr(unsafe.Pointer(&p)), 0)
	if e != 0 {
		return nil, os.NewSyscallError("io_uring_setup", e)
	}
	r := &Ring{fd: int(fd)}
	defer func() {
		if err != nil {
			r.Close()
		}
	}()
	if p.sqEntries != RingSize || int(p.cqEntries) != len(r.completions) {
		return nil, errors.New("io_uring_setup: the queues have unexpected sizes")
	}
	size := max(p.sq.array+4*RingSize, p.cq.entries+uint32(unsafe.Sizeof(*r.completions)))
	if r.rings, err = unix.Mmap(r.fd, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return nil, os.NewSyscallError("mmap of io_uring", err)
	}
	if r.entries, err = unix.Mmap(r.fd, offsetEntries, int(unsafe.Sizeof(*r.submissions)), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return nil, os.NewSyscallError("mmap of io_uring", err)
	}
	word := func(offset uint32) *atomic.Uint32 { return (*atomic.Uint32)(unsafe.Pointer(&r.rings[offset])) }
	r.sqHead, r.sqTail, r.cqHead, r.cqTail = word(p.sq.head), word(p.sq.tail), word(p.cq.head), word(p.cq.tail)
	r.submissions = (*[RingSize]submission)(unsafe.Pointer(&r.entries[0]))
	r.completions = (*[2 * RingSize]completion)(unsafe.Pointer(&r.rings[p.cq.entries]))
	for i := range uint32(RingSize) {
		word(p.sq.array + 4*i).Store(i)
	}
	return r, nil
}

// Send makes up to RingSize sends in order, and returns how many of them, from the first, have their result.
// The others were not attempted, because the kernel lacked memory or refused the call.
func (r *Ring) Send(sends []Send) (done int) {
	sends = sends[:min(len(sends), RingSize)]
	first := r.sqTail.Load()
	for i := range sends {
		s := &sends[i]
		address := reflect.ValueOf(&s.Data[0]).Pointer() // forces the data onto the heap, where it does not move
		r.submissions[(first+uint32(i))%RingSize] = submission{op: opSend, fd: int32(s.FD), index: uint64(i),
			address: uint64(address), length: uint32(len(s.Data)), flags: unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL}
	}
	r.sqTail.Store(first + uint32(len(sends)))
	r.enter(len(sends), 0)
	taken := r.sqHead.Load()
	r.sqTail.Store(taken) // the kernel reads the queue only during a call
	done = int(taken - first)
	for left := done; left > 0; {
		head := r.cqHead.Load()
		if head == r.cqTail.Load() {
			r.enter(0, 1)
			continue
		}
		c := r.completions[head%uint32(len(r.completions))]
		r.cqHead.Store(head + 1)
		s := &sends[c.index]
		if s.N, s.Err = int(c.result), nil; c.result < 0 {
			s.N, s.Err = -1, unix.Errno(-c.result)
		}
		left--
	}
	runtime.KeepAlive(sends)
	return done
}

// enter ignores the call's result, because the indexes of the queues show what happened.
func (r *Ring) enter(submit, await int) {
	_, _, _ = unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(submit), uintptr(await), enterGetEvents, 0, 0)
}

// Close frees the ring. The caller must have the descriptor table in which the ring was made.
func (r *Ring) Close() {
	for _, mapping := range [][]byte{r.rings, r.entries} {
		if mapping != nil {
			_ = unix.Munmap(mapping)
		}
	}
	unix.Close(r.fd)
}
