package tlsrecord

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/big"
	"net"
	"time"
)

// errFIPS: the AEADs that this package can use are not approved for TLS.
var errFIPS = errors.New("FIPS 140 mode is enabled, which requires crypto/tls for all encryption")

// SelfTest shakes hands within the process in every suite, with and without a
// session ticket, and talks with crypto/tls through a State: data, new keys and
// the end, both ways. It takes some milliseconds. A process whose self-test
// fails must leave its connections to crypto/tls; the error says why.
func SelfTest() (err error) {
	if fips140.Enabled() {
		return errFIPS
	}
	defer func() { // another crypto/tls may do what nobody has foreseen
		if p := recover(); p != nil {
			err = fmt.Errorf("self-test of TLS records: %v", p)
		}
	}()
	cert, err := selfSigned()
	if err != nil {
		return fmt.Errorf("self-test of TLS records: %w", err)
	}
	for i := range suites {
		for _, tickets := range []bool{true, false} {
			if err := testSuite(suites[i].id, tickets, cert); err != nil {
				return fmt.Errorf("self-test of TLS records failed (cipher suite %s, session tickets: %t): %w", tls.CipherSuiteName(suites[i].id), tickets, err)
			}
		}
	}
	return nil
}

func selfSigned() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	t := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// only makes a server accept one suite, which crypto/tls has no setting for: it
// chooses from the list that it shows to this function.
func only(suite uint16) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		for i := range h.CipherSuites {
			h.CipherSuites[i] = suite
		}
		return nil, nil
	}
}

func testSuite(suite uint16, tickets bool, cert tls.Certificate) error {
	l := &link{}
	client := tls.Client(clientEnd{l}, &tls.Config{
		InsecureSkipVerify: true, ServerName: "self-test", // it is us
		ClientSessionCache: tls.NewLRUClientSessionCache(1), // else it asks for no ticket
	})
	stop := l.run(func() error { return echo(client) })
	defer stop()

	server := tls.Server(serverEnd{l}, &tls.Config{
		Certificates: []tls.Certificate{cert}, GetConfigForClient: only(suite), SessionTicketsDisabled: !tickets,
	})
	if err := server.Handshake(); err != nil {
		return err
	}
	if got := server.ConnectionState().CipherSuite; got != suite {
		return fmt.Errorf("crypto/tls chose %s", tls.CipherSuiteName(got))
	}
	var s State
	rest, err := s.Take(server)
	if err != nil {
		return err
	}
	l.up = append(rest, l.up...)
	return converse(&s, l)
}

// converse has everything echoed by the client: before new keys, and after
// both sides have changed theirs. Then both close.
func converse(s *State, l *link) (err error) {
	c := new(Ciphers)
	for _, message := range []string{"the first keys", "the next keys"} {
		if l.down, err = s.Seal(c, l.down, []byte(message)); err != nil {
			return err
		}
		l.wait()
		got, n, err := s.Open(c, l.up)
		if err != nil || string(got) != message {
			return fmt.Errorf("the test client did not echo the message: got %q, expected %q (server error: %v; client error: %v)", got, message, err, l.err)
		}
		l.up = l.up[n:]
		if l.down, err = s.renew(c, l.down, true); err != nil {
			return err
		}
	}
	if l.down, err = s.CloseNotify(c, l.down); err != nil {
		return err
	}
	l.wait()
	if _, _, err := s.Open(c, l.up); err != io.EOF || l.err != io.EOF {
		return fmt.Errorf("expected EOF after the close, but the server got %v and the client got %v", err, l.err)
	}
	return nil
}

// echo is the client.
func echo(conn *tls.Conn) error {
	buf := make([]byte, 100)
	for {
		n, err := conn.Read(buf)
		if err != nil {
			conn.Close()
			return err
		}
		if _, err := conn.Write(buf[:n]); err != nil {
			return err
		}
	}
}

// link joins a client and a server in one thread of control: the client runs
// while the server has nothing to read, until it has nothing to read itself.
type link struct {
	up, down []byte // to the server, to the client
	next     func() (struct{}, bool)
	yield    func(struct{}) bool
	err      error // of the client, once it has ended
}

// run prepares the client; stop ends it.
func (l *link) run(client func() error) (stop func()) {
	l.next, stop = iter.Pull(func(yield func(struct{}) bool) {
		l.yield = yield
		l.err = client()
	})
	return stop
}

// wait lets the client go on until it waits or has ended.
func (l *link) wait() { l.next() }

type clientEnd struct{ *link }

func (e clientEnd) Read(p []byte) (int, error) {
	for len(e.down) == 0 {
		if !e.yield(struct{}{}) {
			return 0, io.ErrUnexpectedEOF
		}
	}
	n := copy(p, e.down)
	e.down = e.down[n:]
	return n, nil
}

func (e clientEnd) Write(p []byte) (int, error) {
	e.up = append(e.up, p...)
	return len(p), nil
}

type serverEnd struct{ *link }

func (e serverEnd) Read(p []byte) (int, error) {
	if len(e.up) == 0 {
		e.wait()
	}
	if len(e.up) == 0 {
		return 0, fmt.Errorf("the test client stopped sending data: %v", e.err)
	}
	n := copy(p, e.up)
	e.up = e.up[n:]
	return n, nil
}

func (e serverEnd) Write(p []byte) (int, error) {
	e.down = append(e.down, p...)
	return len(p), nil
}

// The rest of net.Conn.
func (l *link) Close() error                     { return nil }
func (l *link) LocalAddr() net.Addr              { return nil }
func (l *link) RemoteAddr() net.Addr             { return nil }
func (l *link) SetDeadline(time.Time) error      { return nil }
func (l *link) SetReadDeadline(time.Time) error  { return nil }
func (l *link) SetWriteDeadline(time.Time) error { return nil }
