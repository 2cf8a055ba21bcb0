//go:build integration

package check

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestCredentialReachesOnlyItsUser(t *testing.T) {
	n := nodeWithTokens(t)
	grant := pushdapi.CheckGrant{Secret: rand.Text()}
	s := &session{target: must(nodeTarget(t.Context(), n.API, grant, time.Minute)), name: "websocket", token: grant.Token("a"), transport: &http.Transport{}}
	defer s.close()
	must(0, s.connect(t.Context()))
	c := client.New("http://"+n.Client()+"/connect", client.Options{Token: func(context.Context) (string, error) { return grant.Token("b"), nil }})
	go c.Run(t.Context())
	testwait.For(time.Minute).Until(t, "up is forbidden", func() bool {
		err := c.Up(t.Context(), 1)
		return err != nil && strings.Contains(err.Error(), "user of a check")
	})
	response := must(http.Post("http://"+n.PrivateAddr()+"/v1/broadcast", "application/json", strings.NewReader(`{"data":"for all"}`)))
	response.Body.Close()
	must(0, s.publish(t.Context(), `"own"`))
	if got := string(must(s.conn.Next(0))); response.StatusCode != http.StatusOK || !strings.Contains(got, "own") {
		t.Errorf("after a broadcast with status %d, the check received %s", response.StatusCode, got)
	}
}

func TestTLSNodes(t *testing.T) {
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(files.CA)))
	for _, auth := range []string{"none", "cert"} {
		n := testnode.Start(t, func(c *testnode.Config) {
			c.Listen, c.ListenTLS = nil, c.Listen
			c.Auth, c.TLS.Certs, c.TLS.Keys, c.TLS.ClientCA = auth, []string{files.Cert}, []string{files.Key}, files.CA
		})
		direct := must(nodeTarget(t.Context(), n.API, pushdapi.CheckGrant{Secret: rand.Text()}, time.Minute))
		public := *direct
		public.node, public.tls = "", &tls.Config{RootCAs: roots}
		r := newReport(testAll(t.Context(), []*target{direct, &public}))
		if r.State != stateOK || r.Addresses[0].Tests[0].Name != "certificate" {
			t.Errorf("--auth %s:\n%s", auth, strings.Join(r.lines(), "\n"))
		}
	}
}
