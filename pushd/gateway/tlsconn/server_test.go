package tlsconn

import (
	"crypto/tls"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func serverWith(t *testing.T, files ...tlsfile.Files) *Server {
	keys := func(time.Time) [][32]byte { return make([][32]byte, 1) }
	s := NewServer(ServerConfig{TicketKeys: keys, Refresh: func() {}, Log: slog.New(slog.DiscardHandler)})
	var certs []tls.Certificate
	for _, f := range files {
		pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		if err != nil {
			t.Fatal(err)
		}
		certs = append(certs, pair)
	}
	s.UseCertificates(certs)
	return s
}

func TestValidCertificateIsPreferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := tlstest.New(t)
		short := ca.Issue(t.TempDir(), "short.test")
		ca.Longer = 24 * time.Hour
		long := ca.Issue(t.TempDir(), "long.test")
		s := serverWith(t, short, long)
		for _, want := range []string{"short.test", "long.test"} {
			if got := s.current().Certificates[0].Leaf.DNSNames[0]; got != want {
				t.Errorf("the first certificate is for %s, want %s", got, want)
			}
			time.Sleep(2 * time.Hour)
		}
	})
}

func TestUncoveredName(t *testing.T) {
	ca := tlstest.New(t)
	right := ca.Issue(t.TempDir(), "push.test")
	s := serverWith(t, right)
	f := func(name string, handshakes int, want string) {
		t.Helper()
		for range handshakes {
			_, _ = s.hello(&tls.ClientHelloInfo{ServerName: name})
		}
		if got, _ := s.UncoveredName(); got != want {
			t.Errorf("after %d handshakes for %q: got %q, want %q", handshakes, name, got, want)
		}
	}
	f("push.test", 1, "")
	f("stale.test", 100, "")
	s.UseCertificates(serverWith(t, right).certs) // a renewal
	f("stale.test", 100, "")

	s.UseCertificates(serverWith(t, ca.Issue(t.TempDir(), "blog.test")).certs)
	f("scanner.test", 1, "")
	f("Push.test", uncoveredMin, "")
	f("push.test", 1, "push.test")
	f("", 100, "push.test")
	s.UseCertificates(serverWith(t, right).certs)
	f("", 0, "")
}
