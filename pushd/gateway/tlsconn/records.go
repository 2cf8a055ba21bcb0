package tlsconn

import (
	"crypto/tls"
	"errors"
	"net"
	"time"
)

// records is TLS after the handshake: it turns what comes from the sockets of a
// loop into plaintext, and plaintext into what goes there. The stage of a
// connection says which one has it.
type records interface {
	// Open decrypts the next piece of in, or of what it has kept: call it again
	// with rest until plain is empty. Then all of in is used or kept. answer goes
	// to the socket before anything that is sealed later. Both are valid until the
	// next call. io.EOF: the client has said that nothing follows.
	Open(slot uint32, in []byte) (plain, answer, rest []byte, err error)
	// Seal appends b, of at most RecordMax bytes, as one record to dst.
	Seal(slot uint32, dst, b []byte) []byte
	// Bye appends the word that nothing follows.
	Bye(slot uint32, dst []byte) []byte
	// Free forgets the connection.
	Free(slot uint32)
}

// RecordMax is the most plaintext of one record, in bytes.
const RecordMax = 16 << 10

// library leaves records to crypto/tls, which reads and writes a net.Conn: the
// pipe of each connection gives what is at hand and then says that there is no
// more yet. Owned by the loop.
type library struct {
	conns []*tls.Conn // by slot
	plain []byte
	in    []byte // what the connection in hand may read
	out   []byte // what it has written
}

func newLibrary() *library { return &library{plain: make([]byte, RecordMax)} }

// put takes a connection whose handshake is over.
func (l *library) put(slot uint32, c *tls.Conn) {
	for int(slot) >= len(l.conns) {
		l.conns = append(l.conns, nil)
	}
	l.conns[slot] = c
}

func (l *library) Open(slot uint32, in []byte) (plain, answer, rest []byte, err error) {
	l.in, l.out = in, l.out[:0]
	n, err := l.conns[slot].Read(l.plain)
	if errors.Is(err, errLater) {
		err = nil
	}
	return l.plain[:n], l.out, l.in, err
}

func (l *library) Seal(slot uint32, dst, b []byte) []byte {
	l.out = dst
	_, _ = l.conns[slot].Write(b) // the pipe takes all
	return l.out
}

func (l *library) Bye(slot uint32, dst []byte) []byte {
	l.out = dst
	_ = l.conns[slot].CloseWrite()
	return l.out
}

func (l *library) Free(slot uint32) { l.conns[slot] = nil }

// pipe is the net.Conn of a connection: that of its handshake, then the loop's.
type pipe struct {
	handshake *handshake // nil when over
	std       *library
}

// errLater tells crypto/tls that there is nothing to read yet. It goes on later
// after temporary errors only.
var errLater net.Error = later{}

type later struct{}

func (later) Error() string   { return "nothing to read yet" }
func (later) Timeout() bool   { return true }
func (later) Temporary() bool { return true }

func (p *pipe) Read(b []byte) (int, error) {
	if p.handshake != nil {
		return p.handshake.read(b)
	}
	l := p.std
	if len(l.in) == 0 {
		return 0, errLater
	}
	n := copy(b, l.in)
	l.in = l.in[n:]
	return n, nil
}

// Write takes all: crypto/tls could not go on after an error.
func (p *pipe) Write(b []byte) (int, error) {
	if p.handshake != nil {
		p.handshake.write(b)
	} else {
		p.std.out = append(p.std.out, b...)
	}
	return len(b), nil
}

func (*pipe) Close() error                     { return nil }
func (*pipe) LocalAddr() net.Addr              { return nil }
func (*pipe) RemoteAddr() net.Addr             { return nil }
func (*pipe) SetDeadline(time.Time) error      { return nil }
func (*pipe) SetReadDeadline(time.Time) error  { return nil }
func (*pipe) SetWriteDeadline(time.Time) error { return nil }
