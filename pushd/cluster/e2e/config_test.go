//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

const publicName = "push.example"

// browser is a client that trusts one CA.
type browser struct {
	*joined
	trust *tls.Config
}

func (n *node) tlsAddr() string {
	host, _, _ := net.SplitHostPort(n.addr)
	return net.JoinHostPort(host, "7443")
}

// sees reports whether a node completes a handshake with a certificate.
func (b browser) sees(n *node, files tlsfile.Files) bool {
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: askMax}, "tcp", n.tlsAddr(), b.trust)
	if err != nil {
		return false
	}
	defer c.Close()
	want, _ := tlsfile.ParseCertificates([]byte(n.read(files.Cert)))
	return c.ConnectionState().PeerCertificates[0].Equal(want[0])
}

func (b browser) allServe(files tlsfile.Files) {
	b.t.Helper()
	for _, n := range b.nodes {
		testlan.Eventually(b.t, n.id+" serves the certificate", func() bool { return b.sees(n, files) })
	}
}

// stream opens a connection that never reconnects.
func (b browser) stream(n *node, user string) *bufio.Scanner {
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": user, "iat": time.Now().Unix(), "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString(b.key)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: b.trust}, Timeout: 10 * testlan.Patience}
	r, err := client.Get("https://" + n.tlsAddr() + "/connect?token=" + token)
	if err != nil || r.StatusCode != http.StatusOK {
		b.t.Fatalf("connect to %s: %v, %v", n.id, r, err)
	}
	b.t.Cleanup(func() { r.Body.Close() })
	lines := bufio.NewScanner(r.Body)
	b.awaitLine(lines, "hello")
	return lines
}

func (b browser) awaitLine(lines *bufio.Scanner, part string) {
	b.t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), part) {
			return
		}
	}
	b.t.Fatalf("a TLS client was dropped before %q: %v", part, lines.Err())
}

// keepsConnecting makes handshakes with all nodes until stop is called.
func (b browser) keepsConnecting(files tlsfile.Files) (stop func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	for _, n := range b.nodes {
		running.Go(func() {
			for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
				b.sees(n, files)
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

// TestCertificatesFromTheKeepers gives nodes without certificate files their first certificate, tries bad
// ones, and rotates it under the checker. A node then restarts with it while all keepers are down.
func TestCertificatesFromTheKeepers(t *testing.T) {
	ca := tlstest.New(t)
	first, second, untrusted := ca.Issue(t.TempDir(), publicName), ca.Issue(t.TempDir(), publicName), tlstest.New(t).Issue(t.TempDir(), publicName)
	ca.Ago = 2 * time.Hour
	expired := ca.Issue(t.TempDir(), publicName)
	trust, err := tlsfile.Client(first.CA)
	if err != nil {
		t.Fatal(err)
	}
	trust.ServerName = publicName
	b := browser{trust: trust}
	set := func(files tlsfile.Files, flags ...string) []string {
		return append([]string{"config", "set", "certificates", files.Cert, files.Key, "--wait", "1m"}, flags...)
	}
	var output strings.Builder
	underTrafficOf(t, false, func(flags []string) *fleet {
		b.joined = startJoined(t, append(flags, "--listen-tls", ":7443", "--require-config", "certificates", "--knob", "conns.allow_plain=0.0.0.0/0"))
		if s := b.nodes[0].stats(); s == nil || s.Ready() || !slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == pushdapi.ProblemConfigMissing }) {
			t.Errorf("a node without its certificate: %+v", s)
		}
		output.WriteString(b.do("", set(first)...))
		b.allServe(first)
		return b.fleet
	}, func(c *crowd, _ *publisher) {
		dropped := c.dropped.Load()
		var streams []*bufio.Scanner
		for i := range 9 {
			streams = append(streams, b.stream(b.nodes[i%3], "tls-user"))
		}
		b.refused("does not match any of the certificates", "", set(tlsfile.Files{Cert: first.Cert, Key: second.Key})...)
		b.refused("expired at", "", set(expired)...)
		b.refused("--require-config certificates", "", "config", "unset", "certificates")

		stop := b.keepsConnecting(first)
		defer stop()
		b.refused("tls.rejected.1s", "", set(untrusted, "--plan", "1,all", "--soak", "5m", "--guard", "tls.rejected.1s < 1/s")...)
		b.allServe(first)
		testlan.Eventually(t, "the rotation passes its guard", func() bool { // once the failures of the last rollout have decayed
			out, err := b.try("", set(second, "--plan", "1,all", "--soak", "1s", "--guard", "tls.rejected.1s < 1/s")...)
			output.WriteString(out)
			return err == nil
		})
		b.allServe(second)

		if _, err := b.nodes[0].api.Send(t.Context(), pushdapi.Send{User: "tls-user", Data: []byte(`"after the rotation"`)}); err != nil {
			t.Error(err)
		}
		for _, lines := range streams {
			b.awaitLine(lines, "after the rotation")
		}
		if n := c.dropped.Load() - dropped; n > 0 {
			t.Errorf("%d clients were dropped", n)
		}
	})
	for _, args := range []string{"config get", "config get -o json", "config diff certificates", "config history", "keeper audit", "timeline"} {
		output.WriteString(b.do("", strings.Fields(args)...))
	}
	t.Log(output.String())
	for _, n := range b.nodes {
		b.keepers[n].Kill()
		output.WriteString(n.proc.Tail(10000) + b.keepers[n].Tail(10000))
	}
	for _, files := range []tlsfile.Files{first, second} {
		if key := strings.Split(b.nodes[0].read(files.Key), "\n")[2]; strings.Contains(output.String(), key) {
			t.Error("a private key is in the output or in a log")
		}
	}
	b.nodes[0].proc.Term(t)
	b.nodes[0].run()
	b.allServe(second)
}
