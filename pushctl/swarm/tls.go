package swarm

import (
	"crypto/tls"
	"errors"
	"io"
	"iter"
	"net"
	"time"
)

// secured is the TLS of one connection. To crypto/tls it is the net.Conn, which
// gives what the worker has read and lets it send what is written. The handshake is
// a coroutine: crypto/tls cannot be left in the middle of one, and other threads
// may not have the socket.
type secured struct {
	w    *worker
	conn *tls.Conn
	more func(error) bool     // the handshake waits for more from the server
	next func() (error, bool) // goes on with it; nil when it is over
	stop func()
}

// plainMax is the most that one record holds, in bytes.
const plainMax = 16 << 10

// greet begins the handshake of a connection. It reports whether the connection is
// still there.
func (w *worker) greet(slot uint32, c *record, config *tls.Config) bool {
	if w.tls == nil {
		w.tls = make([]*secured, len(w.conns))
		w.plain = make([]byte, plainMax)
	}
	s := &secured{w: w}
	s.conn = tls.Client(s, config)
	s.next, s.stop = iter.Pull(func(more func(error) bool) {
		s.more = more
		if err := s.conn.Handshake(); err != nil {
			more(err)
		}
	})
	w.tls[slot] = s
	return w.shake(slot, c, s)
}

// shake goes on with a handshake and then asks for what the connection is for.
func (w *worker) shake(slot uint32, c *record, s *secured) bool {
	w.sealed = w.sealed[:0]
	err, unfinished := s.next()
	if !w.pass(slot, c, w.sealed) {
		return false
	}
	switch {
	case err != nil:
		w.lose(slot, c, err.Error())
		return false
	case unfinished:
		return true
	}
	s.more, s.next, s.stop = nil, nil, nil
	return w.ask(slot, c)
}

// take gives the parser what the socket had, without its TLS.
func (w *worker) take(slot uint32, c *record, b []byte) {
	if !w.isSecured(slot) {
		w.feed(slot, c, b)
		return
	}
	s, gen := w.tls[slot], c.gen
	w.cipher = b
	if s.next != nil && !w.shake(slot, c, s) {
		return
	}
	for s.next == nil {
		w.sealed = w.sealed[:0]
		n, err := s.conn.Read(w.plain)
		if len(w.sealed) > 0 && !w.pass(slot, c, w.sealed) { // new keys
			return
		}
		if w.feed(slot, c, w.plain[:n]); c.gen != gen {
			return
		}
		switch {
		case errors.Is(err, errLater):
			return
		case errors.Is(err, io.EOF):
			w.lose(slot, c, "eof")
			return
		case err != nil:
			w.lose(slot, c, err.Error())
			return
		}
	}
}

// seal returns b as it is to be sent.
func (w *worker) seal(slot uint32, b []byte) []byte {
	if !w.isSecured(slot) {
		return b
	}
	w.sealed = w.sealed[:0]
	_, _ = w.tls[slot].conn.Write(b) // secured takes all
	return w.sealed
}

func (w *worker) isSecured(slot uint32) bool { return w.tls != nil && w.tls[slot] != nil }

// unsecure forgets the TLS of a connection.
func (w *worker) unsecure(slot uint32) {
	if !w.isSecured(slot) {
		return
	}
	if stop := w.tls[slot].stop; stop != nil {
		stop()
	}
	w.tls[slot] = nil
}

func (s *secured) Read(b []byte) (int, error) {
	for len(s.w.cipher) == 0 {
		if s.next == nil {
			return 0, errLater
		}
		if !s.more(nil) {
			return 0, net.ErrClosed
		}
	}
	n := copy(b, s.w.cipher)
	s.w.cipher = s.w.cipher[n:]
	return n, nil
}

func (s *secured) Write(b []byte) (int, error) {
	s.w.sealed = append(s.w.sealed, b...)
	return len(b), nil
}

func (*secured) Close() error                     { return nil }
func (*secured) LocalAddr() net.Addr              { return nil }
func (*secured) RemoteAddr() net.Addr             { return nil }
func (*secured) SetDeadline(time.Time) error      { return nil }
func (*secured) SetReadDeadline(time.Time) error  { return nil }
func (*secured) SetWriteDeadline(time.Time) error { return nil }

// errLater says that nothing is there yet. crypto/tls goes on after temporary
// errors only.
var errLater net.Error = later{}

type later struct{}

func (later) Error() string   { return "nothing to read yet" }
func (later) Timeout() bool   { return true }
func (later) Temporary() bool { return true }
