package handover

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Kind is what a record is about.
type Kind byte

// Bounds of one message between the processes.
const (
	fdsPerSend   = 125 // the kernel takes 253
	bytesPerSend = 128 << 10
	recordMax    = 1 << 30
)

// Link is one end of a socket between the two processes: records both ways, with
// descriptors that arrive in the order in which they were put. For one goroutine
// at a time; with a descriptor table per loop, on the thread in whose table FD is.
type Link struct {
	FD int
	// Before, if set, is called before something is sent: to send elsewhere what
	// that speaks of.
	Before func()

	out     []byte
	sent    int // of out
	outFDs  []int
	copies  []int         // the descriptors in outFDs that Retain has made
	timeout time.Duration // see Patience
	in      []byte
	at      int // of in
	fds     []int
	control []byte
}

// Pair makes both ends of a socket. Neither passes to a program that is started,
// unless it is made to.
func Pair() (a, b *Link, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socket pair: %w", err)
	}
	for _, fd := range fds { // as far as the system lets us: fewer, larger steps
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 4<<20)
	}
	return &Link{FD: fds[0]}, &Link{FD: fds[1]}, nil
}

// Patience bounds how long the other end may say nothing, or take nothing; 0 is for
// ever. What waits then gets os.ErrDeadlineExceeded or EAGAIN.
func (l *Link) Patience(d time.Duration) {
	l.timeout = d
	tv := unix.NsecToTimeval(int64(d))
	_ = unix.SetsockoptTimeval(l.FD, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv)
	_ = unix.SetsockoptTimeval(l.FD, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &tv)
}

// Put adds a record, and descriptors of which the receiver gets copies. They must
// stay open until they are sent; see Retain.
func (l *Link) Put(k Kind, record Enc, fds ...int) error {
	if l.Add(k, record, fds...) {
		return l.Flush()
	}
	return nil
}

// Add is Put without ever sending; full says that it is time to.
func (l *Link) Add(k Kind, record Enc, fds ...int) (full bool) {
	l.out = binary.AppendUvarint(l.out, uint64(len(record)+1))
	l.out = append(append(l.out, byte(k)), record...)
	l.outFDs = append(l.outFDs, fds...)
	return len(l.outFDs) >= fdsPerSend || len(l.out) >= bytesPerSend
}

// Retain lets the caller close a descriptor that may still wait to be sent: the link
// sends a copy instead. If no copy can be made, the next send fails.
func (l *Link) Retain(fd int) {
	i := slices.Index(l.outFDs, fd)
	if i < 0 {
		return
	}
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		l.outFDs[i] = -1
		return
	}
	l.outFDs[i], l.copies = own, append(l.copies, own)
}

func (l *Link) closeCopies() {
	for _, fd := range l.copies {
		unix.Close(fd)
	}
	l.copies = l.copies[:0]
}

// The kernel refuses to send descriptors while the user has more of them in flight, on
// all sockets together, than the sender's open-file limit (ETOOMANYREFS in unix(7)). No
// event signals the end of that, so a blocking send tries again every inFlightPoll, for
// the link's timeout or else for inFlightTimeout.
const (
	inFlightPoll    = time.Millisecond
	inFlightTimeout = 10 * time.Second
)

// Flush sends what was put.
func (l *Link) Flush() error {
	_, err := l.flush(0)
	return err
}

// Try sends what was put as far as that goes without waiting; all tells that nothing
// is left. Until it is true nothing with a descriptor may be put.
func (l *Link) Try() (all bool, err error) { return l.flush(unix.MSG_DONTWAIT) }

func (l *Link) flush(flags int) (all bool, err error) {
	if l.Before != nil {
		l.Before()
	}
	var refused time.Time // when the kernel first refused the descriptors
	for l.sent < len(l.out) {
		var rights []byte
		if len(l.outFDs) > 0 {
			rights = unix.UnixRights(l.outFDs...)
		}
		n, err := unix.SendmsgN(l.FD, l.out[l.sent:], rights, nil, unix.MSG_NOSIGNAL|flags)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case flags != 0 && (errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ETOOMANYREFS)):
			return false, nil
		case errors.Is(err, unix.ETOOMANYREFS):
			if refused.IsZero() {
				refused = time.Now()
			}
			if time.Since(refused) > cmp.Or(l.timeout, inFlightTimeout) {
				return false, fmt.Errorf("send descriptors to the other process: %w: this user has more descriptors in flight than the open-file limit allows; raise LimitNOFILE (ulimit -n)", err)
			}
			time.Sleep(inFlightPoll)
			continue
		case err != nil:
			return false, fmt.Errorf("write to the other process: %w", err)
		}
		l.sent += n
		l.outFDs = l.outFDs[:0] // they go with the first byte
		l.closeCopies()
	}
	clear(l.out) // of keys
	l.out, l.sent = l.out[:0], 0
	return true, nil
}

// Waiting is how many bytes are to be sent.
func (l *Link) Waiting() int { return len(l.out) - l.sent }

// Say is Put and Flush.
func (l *Link) Say(k Kind, record Enc, fds ...int) error {
	if err := l.Put(k, record, fds...); err != nil {
		return err
	}
	return l.Flush()
}

// Next returns the next record, which is valid until the call after. io.EOF tells
// that the other process is gone.
func (l *Link) Next() (k Kind, record []byte, err error) {
	for {
		b := l.in[l.at:]
		if size, n := binary.Uvarint(b); n > 0 {
			if size == 0 || size > recordMax {
				return 0, nil, errMalformed
			}
			if uint64(len(b)-n) >= size {
				l.at += n + int(size)
				b = b[n : n+int(size)]
				return Kind(b[0]), b[1:], nil
			}
		} else if n < 0 {
			return 0, nil, errMalformed
		}
		if err := l.fill(); err != nil {
			return 0, nil, err
		}
	}
}

// Fail sends the reason why this process cannot take over, and ends the link in both directions. The other process
// then waits neither for a response nor for room to write.
func (l *Link) Fail(reason error) {
	_ = l.Say(KindFail, Encode(&Failure{Reason: reason.Error()})) // the other process may be dead
	_ = unix.Shutdown(l.FD, unix.SHUT_RDWR)
}

// Reply is Next for the old process. It returns the reason of Fail as an error.
func (l *Link) Reply() (k Kind, record []byte, err error) {
	k, record, err = l.Next()
	if err == nil && k == KindFail {
		err = FailureOf(record)
	}
	return k, record, err
}

func (l *Link) fill() error {
	if l.at > 0 {
		l.in = l.in[:copy(l.in, l.in[l.at:])]
		l.at = 0
	}
	if cap(l.in)-len(l.in) < bytesPerSend {
		old := l.in
		l.in = append(make([]byte, 0, 2*cap(l.in)+2*bytesPerSend), l.in...)
		clear(old)
	}
	if l.control == nil {
		l.control = make([]byte, unix.CmsgSpace(4*253))
	}
	for {
		n, c, flags, _, err := unix.Recvmsg(l.FD, l.in[len(l.in):cap(l.in)], l.control, unix.MSG_CMSG_CLOEXEC)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.ECONNRESET):
			return io.EOF
		case err != nil:
			return fmt.Errorf("read from the other process: %w", err)
		}
		if c > 0 {
			l.take(l.control[:c])
		}
		if flags&unix.MSG_CTRUNC != 0 {
			return fmt.Errorf("not enough file descriptors to receive the handover: raise LimitNOFILE (ulimit -n)")
		}
		if n == 0 {
			return io.EOF
		}
		l.in = l.in[:len(l.in)+n]
		return nil
	}
}

func (l *Link) take(control []byte) {
	all, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return // then descriptors are missing, which Take tells
	}
	for i := range all {
		if fds, err := unix.ParseUnixRights(&all[i]); err == nil {
			l.fds = append(l.fds, fds...)
		}
	}
}

// Take returns the next descriptor that came. It is the caller's.
func (l *Link) Take() (int, error) {
	if len(l.fds) == 0 {
		return -1, errors.New("a file descriptor is missing from the handover")
	}
	fd := l.fds[0]
	if l.fds = l.fds[1:]; len(l.fds) == 0 {
		l.fds = nil
	}
	return fd, nil
}

// Close closes the end, and descriptors that nobody took.
func (l *Link) Close() {
	for _, fd := range l.fds {
		unix.Close(fd)
	}
	l.fds = nil
	l.closeCopies()
	clear(l.in[:cap(l.in)]) // of keys
	clear(l.out[:cap(l.out)])
	if l.FD >= 0 {
		unix.Close(l.FD)
		l.FD = -1
	}
}
