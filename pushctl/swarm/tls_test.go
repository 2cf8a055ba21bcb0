package swarm

import (
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// listenTLS listens with a certificate that nobody trusts.
func listenTLS(t *testing.T, version uint16) net.Listener {
	t.Helper()
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	ln, err := tls.Listen("tcp4", "127.0.0.1:0", &tls.Config{Certificates: s.TLS.Certificates, MinVersion: version, MaxVersion: version})
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

func TestTLS(t *testing.T) {
	long := `{"type":"note","text":"` + strings.Repeat("x", 50_000) + `"}` // several records
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, unshare := range []bool{false, true} { // the handshake on a thread of its own
			g := newFakeAt(t, listenTLS(t, version), func(c *fakeConn) {
				c.data(1, 2)
				c.control(long)
				if c.proto == push.ProtoWS {
					io.WriteString(c, wsFrame(opPing, "x"))
					if pong, err := c.r.Peek(7); err != nil || pong[0] != 0x80|opPong {
						t.Errorf("a ping is answered %x, %v", pong, err)
					}
				}
				c.data(3)
				c.wait()
			})
			s := start(t, g, Options{Conns: 40, Protos: protos(t, "ws,sse,stream"), Workers: 3, Unshare: unshare,
				TLS: &tls.Config{InsecureSkipVerify: true}})
			c := eventually(t, s, "3 messages on each", func(c Counts) bool { return c.Received == 120 })
			if c.Open != 40 || c.Lost+c.Duplicates+c.OutOfOrder+c.Malformed+c.Failed != 0 {
				t.Errorf("%s, unshare %t: %+v", tls.VersionName(version), unshare, c)
			}
		}
	}
}

// TestTLSRefused: what a server says against the handshake is told, and one that
// says nothing is left with nothing behind.
func TestTLSRefused(t *testing.T) {
	f := func(ln net.Listener, want string) {
		t.Helper()
		g := newFakeAt(t, ln, func(*fakeConn) {})
		s := start(t, g, Options{Conns: 2, TriesMax: 1, TLS: &tls.Config{ServerName: "push.example", MaxVersion: tls.VersionTLS12}})
		c := eventually(t, s, "both are given up", func(c Counts) bool { return c.GivenUp == 2 })
		for reason := range c.FailedBy {
			if !strings.Contains(reason, want) {
				t.Errorf("failed by %q, want %q", reason, want)
			}
		}
	}
	f(listenTLS(t, tls.VersionTLS13), "protocol version")
	f(listenTLS(t, tls.VersionTLS12), "certificate")
	plain, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f(plain, "")
}
