package tlsconn

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

func TestValidCertificateIsPreferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := tlstest.New(t)
		short := ca.Issue(t.TempDir(), "short.test")
		ca.Longer = 24 * time.Hour
		long := ca.Issue(t.TempDir(), "long.test")
		s, err := NewServer(Files{Pairs: []tlsfile.Pair{{Cert: short.Cert, Key: short.Key}, {Cert: long.Cert, Key: long.Key}}}, Knobs{}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"short.test", "long.test"} {
			if got := s.current().Certificates[0].Leaf.DNSNames[0]; got != want {
				t.Errorf("the first certificate is for %s, want %s", got, want)
			}
			time.Sleep(2 * time.Hour)
		}
	})
}
