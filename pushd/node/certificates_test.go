//go:build integration

package node_test

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestUpgradeKeepsAValidCertificate(t *testing.T) {
	f := func(flag string, use func(*testnode.Config, tlsfile.Files)) {
		t.Helper()
		ca, dir := tlstest.New(t), t.TempDir()
		issue := func(ago time.Duration) tlsfile.Files {
			ca.Ago = ago
			return ca.Issue(dir, "push.example")
		}
		n := testnode.Start(t, func(c *testnode.Config) {
			testnode.Embedded(c)
			use(c, issue(2*time.Hour))
		})
		if err := n.BuildSuccessor(); err != nil {
			t.Errorf("%s had already expired: %v", flag, err)
		}
		issue(0)
		if err := n.BuildSuccessor(); err != nil {
			t.Errorf("%s is valid: %v", flag, err)
		}
		issue(2 * time.Hour)
		if got := fmt.Sprint(n.BuildSuccessor()); !strings.Contains(got, flag) || !strings.Contains(got, "expired at") {
			t.Errorf("%s is replaced with an expired file: %s", flag, got)
			return
		}
		n.Eventually("the node reports the refused file", func(s *pushdapi.Stats) bool {
			all := health.CertificatesOf(s)
			return len(all) == 1 && all[0].Flag == flag && strings.Contains(all[0].Failing, "expired at")
		})
	}
	f("--tls-cert", func(c *testnode.Config, files tlsfile.Files) {
		c.ListenTLS, c.TLS.Certs, c.TLS.Keys = []string{"127.0.0.1:0"}, []string{files.Cert}, []string{files.Key}
	})
	f("--api-tls-cert", func(c *testnode.Config, files tlsfile.Files) {
		c.API.Listen, c.API.Cert, c.API.Key = "127.0.0.1:0", files.Cert, files.Key
	})
	f("--nats-tls-cert", func(c *testnode.Config, files tlsfile.Files) {
		c.Fleet.NATSCert, c.Fleet.NATSKey = files.Cert, files.Key
	})
}

func TestCertificateForTheWrongNameIsReported(t *testing.T) {
	t.Parallel()
	ca, dir := tlstest.New(t), t.TempDir()
	files := ca.Issue(dir, "blog.example")
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Listen, c.ListenTLS, c.TLS.Certs, c.TLS.Keys = nil, []string{"127.0.0.1:0"}, []string{files.Cert}, []string{files.Key}
	})
	// Like curl, these clients compare the name only after the handshake.
	connect := func(times int, request string) {
		for range times {
			conn, err := tls.Dial("tcp", n.Client(), &tls.Config{ServerName: "push.example", InsecureSkipVerify: true})
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprint(conn, request)
			conn.Close()
		}
	}
	reported := func(s *pushdapi.Stats) bool { return health.Has(s, pushdapi.ProblemCertificateName) }
	healthy := func(s *pushdapi.Stats) bool { return !reported(s) }
	connect(10, "")
	n.Eventually("the node reports the name", reported)
	connect(1, "GET /connect?user=ann HTTP/1.1\r\nHost: push.example\r\n\r\n")
	n.Eventually("a client has accepted the certificate", healthy)
	connect(10, "")
	n.Eventually("the node reports the name again", reported)
	ca.Issue(dir, "push.example")
	n.Eventually("the right certificate ends the problem", healthy)
}
