//go:build integration

package message

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// enters tells how a node answers a client with a token.
func enters(t *testing.T, n *testnode.Node, token string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Client()+"/connect?poll=1", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil {
		t.Fatal(err)
	}
	return a.StatusCode, string(b)
}

func TestTokenOpensTheNode(t *testing.T) {
	dir := t.TempDir()
	write := func(name, kind string, der []byte, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, append(der, '\n'), 0o600); kind == "" && err == nil {
			return path
		}
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	_, ed, _ := ed25519.GenerateKey(rand.Reader)
	ec, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	rs, _ := rsa.GenerateKey(rand.Reader, 2048)
	var public []byte
	for _, k := range []any{ed.Public(), ec.Public(), rs.Public()} {
		der, err := x509.MarshalPKIXPublicKey(k)
		if err != nil {
			t.Fatal(err)
		}
		public = append(public, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})...)
	}
	keys := write("keys", "", public, nil)
	secret := write("secret", "", []byte(rand.Text()+rand.Text()), nil)
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.JWT.Keys, c.JWT.Audience = "jwt", secret, keys, "push"
	})
	f := func(args ...string) {
		t.Helper()
		made, ok := token(app.ExitFine, append(args, "--sub", "alice", "--for", "1h")...)
		if status, body := enters(t, n, made); !ok || status != http.StatusOK || !strings.Contains(body, `"hello"`) {
			t.Errorf("token %v: %s\n%d %s", args, made, status, body)
		}
	}
	f("--node", n.PrivateAddr()) // with the aud that it demands
	f("--key", secret, "--claim", `aud=["push"]`, "--claim", `groups=["g"]`)
	ecDER, err := x509.MarshalECPrivateKey(ec)
	f("--key", write("ec", "EC PRIVATE KEY", ecDER, err), "--claim", "aud=push", "--kid", "any")
	edDER, err := x509.MarshalPKCS8PrivateKey(ed)
	f("--key", write("ed", "PRIVATE KEY", edDER, err), "--claim", "aud=push")
	f("--key", write("rs", "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rs), nil), "--claim", "aud=push")

	g := func(said string, code int, args ...string) {
		t.Helper()
		if got, ok := token(code, args...); !ok || !strings.Contains(got, said) {
			t.Errorf("token %v: %s, want %q", args, got, said)
		}
	}
	g("--sub USER", app.ExitUsage)
	g("positive duration", app.ExitUsage, "--sub", "a", "--for", "-1h")
	g("NAME=VALUE", app.ExitUsage, "--sub", "a", "--claim", "aud")
	g("an unencrypted private key is needed", app.ExitFailed, "--sub", "a", "--key", keys)
	open := testnode.Start(t, nil)
	g("does not require tokens", app.ExitFailed, "--sub", "a", "--node", open.PrivateAddr())
	one := testnode.Start(t, func(c *testnode.Config) { c.Auth, c.JWT.Keys = "jwt", keys })
	g("only public keys", app.ExitFailed, "--sub", "a", "--node", one.PrivateAddr())
}
