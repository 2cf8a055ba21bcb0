package keeperapi

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestStrangersAreNotWaitedFor: a certificate that is not trusted does not become so,
// and what was never sent was not done.
func TestStrangersAreNotWaitedFor(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	c := NewClient([]string{s.URL}, ClientOptions{Timeout: time.Hour})
	defer c.Close()
	_, read := c.Nodes(t.Context(), Read{})
	_, change := c.SetToken(t.Context(), TokenRequest{TokenSet: TokenSet{Name: "ann"}})
	for _, err := range []error{read, change} {
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
			t.Errorf("%v", err)
		}
	}
}
