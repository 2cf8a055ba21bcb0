package tlsrecord

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
)

// The other way to the keys is a KeyLogWriter, and to the number, trying which
// of the server's last records open with them.
func TestTakeAgreesWithTheKeyLog(t *testing.T) {
	cases := map[string]struct {
		change func(server, client *tls.Config)
		sealed uint64 // records with the last keys: tickets
	}{
		"ticket":      {nil, 1},
		"no ticket":   {func(s, _ *tls.Config) { s.SessionTicketsDisabled = true }, 0},
		"certificate": {func(s, c *tls.Config) { s.ClientAuth, c.Certificates = tls.RequireAnyClientCert, s.Certificates }, 1},
		"second hello": {func(s, _ *tls.Config) {
			s.CurvePreferences, s.GetConfigForClient = []tls.CurveID{tls.CurveP521}, nil
		}, 1},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			eachSuite(t, func(t *testing.T, id uint16) {
				var log, sent bytes.Buffer
				p := handshake(t, id, func(s, cl *tls.Config) {
					if c.change != nil {
						c.change(s, cl)
					}
					s.KeyLogWriter = &log
				})
				sent.Write(p.wire.sent)
				u := &suites[p.s.suite-1]
				var in, out half
				for line := range strings.Lines(log.String()) {
					f := strings.Fields(line)
					secret, err := hex.DecodeString(f[2])
					if err != nil {
						t.Fatal(err)
					}
					switch f[0] {
					case "CLIENT_TRAFFIC_SECRET_0":
						err = in.start(u, secret)
					case "SERVER_TRAFFIC_SECRET_0":
						err = out.start(u, secret)
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				for rest := sent.Bytes(); len(rest) > 0; {
					size, err := new(State).whole(rest)
					if err != nil {
						t.Fatal(err)
					}
					rec := slices.Clone(rest[:size])
					rest = rest[size:]
					try := State{suite: p.s.suite, in: out}
					aead, err := p.c.of(&try.in, try.suite)
					if err != nil {
						t.Fatal(err)
					}
					if _, err := aead.Open(nil, p.c.take(&try.in), rec[headerLen:], rec[:headerLen]); err == nil {
						out.seq++
					}
				}
				if p.s.in != in || p.s.out != out || out.seq != c.sealed {
					t.Errorf("fields of crypto/tls and the log differ, or %d records were sealed, want %d", out.seq, c.sealed)
				}
			})
		})
	}
}

func TestTakeRefuses(t *testing.T) {
	old := func(s, _ *tls.Config) { s.MaxVersion, s.GetConfigForClient = tls.VersionTLS12, nil }
	_, conn := plainHandshake(t, old)
	var s State
	if _, err := s.Take(conn); err == nil || !strings.Contains(err.Error(), "TLS 1.3") {
		t.Errorf("TLS 1.2: %v", err)
	}
	if s != (State{}) {
		t.Error("a refused state holds something")
	}
}

// A client that speaks at once, within what crypto/tls reads of its handshake.
func TestTakeLosesNothing(t *testing.T) {
	l, conn := plainHandshake(t, nil)
	var s State
	rest, err := s.Take(conn)
	if err != nil {
		t.Fatal(err)
	}
	if len(rest) == 0 {
		t.Fatal("crypto/tls has read nothing ahead: this tests nothing")
	}
	got, _, err := s.Open(new(Ciphers), append(rest, l.up...))
	if err != nil || string(got) != "at once" {
		t.Errorf("read %q, %v", got, err)
	}
}

func plainHandshake(t *testing.T, change func(server, client *tls.Config)) (*link, *tls.Conn) {
	t.Helper()
	cert, err := selfSigned()
	if err != nil {
		t.Fatal(err)
	}
	sc, cc := &tls.Config{Certificates: []tls.Certificate{cert}}, &tls.Config{InsecureSkipVerify: true}
	if change != nil {
		change(sc, cc)
	}
	l := &link{}
	stop := l.run(func() error {
		_, err := tls.Client(clientEnd{l}, cc).Write([]byte("at once"))
		return err
	})
	t.Cleanup(stop)
	conn := tls.Server(serverEnd{l}, sc)
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	return l, conn
}
