package check

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestSilenceIsNotBlamedOnBuffering(t *testing.T) {
	r := newReport([]address{{Tests: []result{result{Name: "sse"}.failed("buffering", "")}}})
	if got := r.Addresses[0].Tests[0].Cause; got != "no_delivery" {
		t.Errorf("cause %q, although no transport works", got)
	}
}

func TestBadNodeIsNotBlamedOnTheProxy(t *testing.T) {
	works := result{State: stateOK, Steps: []timing{{Name: "deliver"}}}
	f := func(want string, nodes ...result) {
		t.Helper()
		all := []address{{Tests: []result{result{}.failed("buffering", ""), works}}}
		for _, r := range nodes {
			all = append(all, address{Node: "gw", URL: "http://gw", Tests: []result{r}})
		}
		if got := newReport(all).Addresses[0].Tests[0].Cause; got != want {
			t.Errorf("cause %q, want %q", got, want)
		}
	}
	closed := result{}.failed("firewall", "")
	f("buffering", works, works)
	f("buffering", closed, closed)
	f("node", works, closed)
	f("node", works, result{}.failed("no_delivery", ""))
}

func TestReach(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issue := func(name string, parent *x509.Certificate) *x509.Certificate {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
			IsCA: name != "leaf", BasicConstraintsValid: true, IPAddresses: []net.IP{{127, 0, 0, 1}}}
		if parent == nil {
			parent = c
		}
		return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, c, parent, key.Public(), key))))
	}
	root := issue("root", nil)
	middle := issue("middle", root)
	leaf := issue("leaf", middle)
	roots := x509.NewCertPool()
	roots.AddCert(root)
	f := func(want string, timeout time.Duration, chain ...[]byte) {
		t.Helper()
		server := httptest.NewUnstartedServer(nil)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: chain, PrivateKey: key}}}
		server.StartTLS()
		defer server.Close()
		public := &target{url: must(parseURL(server.URL)), tls: &tls.Config{RootCAs: roots}, timeout: timeout}
		r := public.reach(t.Context())
		if r.Cause != want {
			t.Errorf("%+v, want the cause %q", r, want)
		}
	}
	f("", time.Minute, leaf.Raw, middle.Raw)
	f("intermediate", time.Minute, leaf.Raw)
	f("certificate", time.Minute, issue("self-signed", nil).Raw)
	f("firewall", 0, leaf.Raw)
}

func TestUnavailableStoreFailsTheCheck(t *testing.T) {
	node := &target{node: "a", skip: "no address", problems: []pushdapi.Problem{{Code: pushdapi.ProblemStoreUnavailable}}}
	r := newReport(testAll(t.Context(), []*target{node}))
	if r.State != stateFailed || !r.Addresses[0].has("store") || hasBadNode(r.Addresses) {
		t.Errorf("got %+v", r)
	}
}

func TestSilentAddressWithClientsIsAFullProxy(t *testing.T) {
	f := func(at target, want string) {
		t.Helper()
		if got := at.unreached(context.DeadlineExceeded); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(target{clients: 8}, "proxy_full")
	f(target{}, "firewall")
	f(target{node: "a", clients: 8}, "firewall")
}

func TestNodesDecideThePublicCause(t *testing.T) {
	works := result{State: stateOK, Steps: []timing{{Name: "connect"}, {Name: "deliver"}, {Name: "resume"}}}
	f := func(guess, want string, node address) {
		t.Helper()
		node.Node, node.Tests = "gw", []result{works}
		r := newReport([]address{{Tests: []result{result{}.failed(guess, ""), works}}, node})
		if got := r.Addresses[0].Tests[0].Cause; got != want {
			t.Errorf("cause %q, want %q", got, want)
		}
	}
	f("credential", "foreign_node", address{})
	f("credential", "credential", address{peers: 1}) // --node has left one out
	f("buffering", "partition", address{cutOff: true})
	f("resume", "resume_elsewhere", address{})
	f((&session{target: &target{}, responded: true}).cause("resume", context.DeadlineExceeded), "query_dropped", address{})
}

func TestPublicListenerIsPreferred(t *testing.T) {
	got := preferPublic(pushdapi.Stats{Clients: []string{"127.0.0.1:7400", "[::]:443"}}).Clients
	if got[0] != "[::]:443" {
		t.Errorf("got %v", got)
	}
}

func TestAddressWithoutTLS12(t *testing.T) {
	f := func(config *tls.Config, required, want bool) {
		t.Helper()
		server := httptest.NewUnstartedServer(nil)
		server.TLS = config
		server.StartTLS()
		defer server.Close()
		public := &target{url: must(parseURL(server.URL)), tls: &tls.Config{InsecureSkipVerify: true}, timeout: time.Minute, tls12: required}
		if got := (address{Tests: public.olderTLS(t.Context())}); got.has("tls_version") != want {
			t.Errorf("got %+v", got)
		}
	}
	f(&tls.Config{}, true, false)
	f(&tls.Config{ClientAuth: tls.RequireAnyClientCert}, true, false)
	f(&tls.Config{MinVersion: tls.VersionTLS13}, true, true)
	f(&tls.Config{MinVersion: tls.VersionTLS13}, false, false)
}
