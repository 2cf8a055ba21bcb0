//go:build integration

package node_test

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// OpenSSL rejects a certificate in TLS 1.3 with an alert that it does not encrypt.
func TestUnencryptedAlertCountsAsRejection(t *testing.T) {
	n, trust := startTLS(t, nil)
	n.Eventually("a complete sample", func(s *pushdapi.Stats) bool { return len(s.SilentLoop) == 0 })
	c, err := net.Dial("tcp", n.Client())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	trust = trust.Clone()
	trust.InsecureSkipVerify = true
	trust.VerifyConnection = func(tls.ConnectionState) error {
		const alert, fatal, unknownCA = 21, 2, 48
		c.Write([]byte{alert, 3, 3, 0, 2, fatal, unknownCA})
		return net.ErrClosed
	}
	if tls.Client(c, trust).Handshake() == nil {
		t.Fatal("the handshake succeeded")
	}
	n.Eventually("the guard's metric rises", func(s *pushdapi.Stats) bool {
		return s.TLS.FailedBy["refused"] == 1 && s.Figures["tls.rejected.100s"] > 0
	})
}
