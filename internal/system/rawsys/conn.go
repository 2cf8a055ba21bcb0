package rawsys

import (
	"cmp"
	"io"
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// rawSide reads or writes a socket parked in the netpoller, with budgeted raw
// calls: an ordinary one would wake the runtime's monitor thread for each message
// of a quiet stream. For one goroutine.
type rawSide struct {
	wait   func(func(uintptr) bool) error // of a syscall.RawConn
	call   func(b *Budget, fd int, p []byte) (int, error)
	budget Budget
	parked bool
	buf    []byte
	n      int
	err    error
	try    func(uintptr) bool // made once, so that nothing is allocated
}

func (s *rawSide) move(p []byte) (int, error) {
	s.buf, s.n, s.err = p, 0, nil
	err := s.wait(s.try)
	return max(0, s.n), cmp.Or(err, s.err)
}

// ready is called until it returns true; between two calls the goroutine was
// parked.
func (s *rawSide) ready(fd uintptr) bool {
	if s.parked {
		s.budget.Reset()
	}
	s.n, s.err = s.call(&s.budget, int(fd), s.buf)
	s.parked = s.err == unix.EAGAIN
	return !s.parked
}

type rawReader struct{ rawSide }

func (r *rawReader) Read(p []byte) (int, error) {
	n, err := r.move(p)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

type rawWriter struct{ rawSide }

// Write counts as a goroutine that has just been woken: results are written by
// timers.
func (w *rawWriter) Write(p []byte) (int, error) {
	w.budget.Reset()
	for rest := p; ; {
		n, err := w.move(rest)
		if rest = rest[n:]; err != nil || len(rest) == 0 {
			return len(p) - len(rest), err
		}
	}
}

// Sides returns the cheapest way to read and to write c. Each side is for one goroutine at a time.
func Sides(c net.Conn) (io.Reader, io.Writer) { return SidesWith(c, (*Budget).Recv) }

// SidesWith is Sides with a replacement for Budget.Recv.
func SidesWith(c net.Conn, recv func(b *Budget, fd int, p []byte) (int, error)) (io.Reader, io.Writer) {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return c, c
	}
	rc, err := sc.SyscallConn()
	if err != nil {
		return c, c
	}
	r := &rawReader{rawSide{wait: rc.Read, call: recv}}
	w := &rawWriter{rawSide{wait: rc.Write, call: (*Budget).Send}}
	r.try, w.try = r.ready, w.ready
	return r, w
}

// WithRawWrites returns c with the writing side of Sides. Its Write is safe for concurrent use.
func WithRawWrites(c net.Conn) net.Conn {
	_, w := Sides(c)
	return &rawWriteConn{Conn: c, w: w}
}

type rawWriteConn struct {
	net.Conn
	mu sync.Mutex
	w  io.Writer
}

func (c *rawWriteConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.w.Write(p)
}
