package tlsrecord

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
)

// pair is a connection after its handshake. Both ends have been taken over, and
// server goes on with the same keys, as the one to compare with: it is told what
// the State is told, and must say the same bytes.
type pair struct {
	s, client State
	c         *Ciphers
	server    *tls.Conn
	wire      *slow
}

func handshake(t testing.TB, suite uint16, change func(server, client *tls.Config)) *pair {
	t.Helper()
	cert, err := selfSigned()
	if err != nil {
		t.Fatal(err)
	}
	sc := &tls.Config{Certificates: []tls.Certificate{cert}, GetConfigForClient: only(suite), DynamicRecordSizingDisabled: true}
	cc := &tls.Config{InsecureSkipVerify: true, ServerName: "test", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	if change != nil {
		change(sc, cc)
	}
	p := &pair{c: new(Ciphers)}
	l := &link{}
	client := tls.Client(clientEnd{l}, cc)
	stop := l.run(func() error {
		if err := client.Handshake(); err != nil {
			return err
		}
		_, err := p.client.Take(client) // what is left is a ticket
		return err
	})
	defer stop()
	p.wire = &slow{Conn: serverEnd{l}}
	p.server = tls.Server(p.wire, sc)
	if err := p.server.Handshake(); err != nil {
		t.Fatal(err)
	}
	l.wait()
	if l.err != nil {
		t.Fatal(l.err)
	}
	p.wire.in, p.wire.out, p.wire.after = nil, nil, true
	if rest, err := p.s.Take(p.server); err != nil || len(rest) > 0 {
		t.Fatal(rest, err)
	}
	// What the server has sealed that the client has not read: a ticket.
	p.client.in.seq = p.s.out.seq
	return p
}

// slow is a connection that has nothing to read most of the time.
type slow struct {
	net.Conn
	after   bool   // the handshake is over
	sent    []byte // by the server, in the handshake
	in, out []byte // after it
}

func (w *slow) Read(b []byte) (int, error) {
	if !w.after {
		return w.Conn.Read(b)
	}
	if len(w.in) == 0 {
		return 0, &net.OpError{Op: "read", Err: os.NewSyscallError("read", errAgain{})}
	}
	n := copy(b, w.in)
	w.in = w.in[n:]
	return n, nil
}

func (w *slow) Write(b []byte) (int, error) {
	if !w.after {
		w.sent = append(w.sent, b...)
		return w.Conn.Write(b)
	}
	w.out = append(w.out, b...)
	return len(b), nil
}

type errAgain struct{}

func (errAgain) Error() string   { return "would block" }
func (errAgain) Timeout() bool   { return true }
func (errAgain) Temporary() bool { return true }

// end says how a connection has ended. What alert it ended with is in the
// answer.
func end(err error) string {
	switch err {
	case nil:
		return "open"
	case io.EOF:
		return "closed"
	}
	return "failed"
}

// library gives crypto/tls the bytes and returns what it read, answered, and how
// it ended.
func (p *pair) reference(in []byte) (plain, out []byte, err error) {
	p.wire.in, p.wire.out = in, nil
	buf := make([]byte, 1<<15)
	for {
		n, err := p.server.Read(buf)
		plain = append(plain, buf[:n]...)
		var again errAgain
		if errors.As(err, &again) {
			return plain, p.wire.out, nil
		}
		if err != nil {
			return plain, p.wire.out, err
		}
	}
}

// ours does the same with the State, which gets what it has left over again.
func (p *pair) ours(in []byte, rest *[]byte) (plain, out []byte, err error) {
	buf := append(*rest, in...)
	data, n, err := p.s.Open(p.c, buf)
	plain = append(plain, data...)
	*rest = append([]byte(nil), buf[n:]...)
	out, sealErr := p.s.Answer(p.c, nil)
	if sealErr != nil {
		return plain, out, fmt.Errorf("answer: %w", sealErr)
	}
	return plain, out, err
}

func eachSuite(t *testing.T, f func(t *testing.T, suite uint16)) {
	for i := range suites {
		t.Run(tls.CipherSuiteName(suites[i].id), func(t *testing.T) { f(t, suites[i].id) })
	}
}
