package app

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// secureNode is a node whose API takes the token "secret", with a certificate for a
// name.
func secureNode(t *testing.T, ca *tlstest.Authority, name, cert string) (url, caFile string) {
	t.Helper()
	files := ca.Issue(t.TempDir(), cert)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			apptest.Refuse(w, http.StatusUnauthorized, "token", "the token is not known here")
			return
		}
		apptest.Answer(w, pushdapi.Version{Node: name, Version: "1"})
	}))
	var err error
	if s.TLS, err = tlsfile.Server(files.Cert, files.Key, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL, files.CA
}

// TestFleetIsFoundThroughKeepers: a context that names keepers is enough to ask all
// nodes, or one by its name, and what is in the way says what to do.
func TestFleetIsFoundThroughKeepers(t *testing.T) {
	ca := tlstest.New(t)
	one, caFile := secureNode(t, ca, "gw-1", "gw-1.example")
	named := strings.Replace(one, "127.0.0.1", "localhost", 1) // not what its certificate says
	strange, _ := secureNode(t, tlstest.New(t), "gw-s", "gw-s.example")
	ca.Ago = 2 * time.Hour
	old, _ := secureNode(t, ca, "gw-o", "gw-o.example")
	var nodes []keeperapi.NodeInfo
	know := func(addresses ...string) {
		nodes = nil
		for i, a := range addresses {
			nodes = append(nodes, keeperapi.NodeInfo{Node: keeperapi.Node{ID: fmt.Sprintf("gw-%d", i+1), Address: a}})
		}
	}
	keeper := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { apptest.Answer(w, nodes) }))
	defer keeper.Close()
	home := t.TempDir()
	put := func(name, text string) string {
		path := filepath.Join(home, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	context := func(token string) string {
		return fmt.Sprintf("keepers = [%q]\nkeeper_ca = %q\ntoken_file = %q\n", keeper.URL, caFile, put(token, token))
	}
	put("pushctl/config.toml", "current = \"prod\"\n[contexts.prod]\n"+context("secret")+"[contexts.stale]\n"+context("removed"))

	f := func(line string, code int, want ...string) {
		t.Helper()
		var out bytes.Buffer
		e := Blank()
		e.Out, e.Err, e.Getenv = &out, &out, environment(map[string]string{"XDG_CONFIG_HOME": home})
		if got := Run(strings.Fields(line), e); got != code {
			t.Errorf("%s: exit %d, want %d: %s", line, got, code, out.String())
		}
		for _, w := range want {
			if !strings.Contains(out.String(), w) {
				t.Errorf("%s: %s\nlacks %s", line, out.String(), w)
			}
		}
		if strings.Contains(out.String(), "secret") {
			t.Errorf("%s shows the token: %s", line, out.String())
		}
	}
	know(one)
	f("version", ExitFine, "on gw-1")
	f("--context prod version", ExitFine, "on gw-1")
	f("--node gw-1 version", ExitFine, "on gw-1")
	f("--node "+one+" version", ExitFine, "on gw-1")
	f("--keeper "+keeper.URL+" --keeper-ca "+caFile+" --token-file "+home+"/secret --node gw-1 version", ExitFine, "on gw-1")
	f("--context stale version", ExitFailed, "gw-1 "+one, "the token is not known", "--token-file")
	know(one, "127.0.0.1:7401")
	f("version", ExitPartial, "on gw-1", "1 of 2 nodes responded\n  no API  gw-2: the node cannot be reached from other hosts: start pushd with --api")
	know("10.0.0.1:7401", "10.0.0.2:7401")
	f("version", ExitFailed, "0 of 2 nodes responded\n  no API  gw-1, gw-2: the node cannot be reached from other hosts")
	know("10.0.0.1:7401")
	f("version", ExitFailed, "gw-1: the node cannot be reached from other hosts: start pushd with --api")
	know(named)
	f("version", ExitFailed, "its certificate is for gw-1.example and 127.0.0.1, not for localhost: use a name in the certificate")
	know(strange)
	f("version", ExitFailed, "unknown authority: give the fleet's CA with pushctl --keeper-ca FILE")
	know(old)
	f("version", ExitFailed, "correct the clock, or renew the certificate")
	know()
	f("version", ExitFailed, "no node is registered with the keepers", "pushfleetd --keeper")
	f("--node http://"+strings.TrimPrefix(one, "https://")+" version", ExitFailed, "the server uses TLS: put https://")
}

// TestNodeInTheClearNeedsNoToken: files of a context that are not there are missed
// only where they are needed.
func TestNodeInTheClearNeedsNoToken(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { apptest.Answer(w, pushdapi.Version{Node: "gw-1"}) }))
	defer plain.Close()
	home := t.TempDir()
	if err := os.MkdirAll(filepath.Join(home, "pushctl"), 0o700); err != nil {
		t.Fatal(err)
	}
	f := func(node string, code int, want string) {
		t.Helper()
		text := fmt.Sprintf("[contexts.shop]\nnodes = [%q]\nkeeper_ca = \"/none/ca.pem\"\ntoken_file = \"/none/token\"\n", node)
		if err := os.WriteFile(filepath.Join(home, "pushctl/config.toml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		e := Blank()
		e.Out, e.Err, e.Getenv = &out, &out, environment(map[string]string{"XDG_CONFIG_HOME": home})
		if got := Run([]string{"--context", "shop", "version"}, e); got != code || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit %d: %s", node, got, out.String())
		}
	}
	f(plain.URL, ExitFine, "on gw-1")
	f("https"+strings.TrimPrefix(plain.URL, "http"), ExitFailed, "/none/token: no such file or directory: give another file with --token-file")
}

// TestTokenStaysWithItsFleet: the token of the current context is not sent to a node
// that is named otherwise, nor where others could read it.
func TestTokenStaysWithItsFleet(t *testing.T) {
	stranger, caFile := secureNode(t, tlstest.New(t), "other", "other.example")
	home := t.TempDir()
	token := filepath.Join(home, "token")
	if err := os.WriteFile(token, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	conf := fmt.Sprintf("current = \"here\"\n[contexts.here]\nnodes = [%q]\nkeeper_ca = %q\ntoken_file = %q\n", stranger, caFile, token)
	if err := os.MkdirAll(filepath.Join(home, "pushctl"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, "pushctl/config.toml"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(line string, want int) {
		t.Helper()
		e := Blank()
		var out bytes.Buffer
		e.Err, e.Getenv = &out, environment(map[string]string{"XDG_CONFIG_HOME": home})
		if got := Run(strings.Fields(line), e); got != want {
			t.Errorf("%s: exit %d, want %d: %s", line, got, want, out.String())
		}
	}
	f("version", ExitFine)                                            // the context lists it
	f("--node "+stranger+" version", ExitFailed)                      // named by hand
	f("--context here --node "+stranger+" version", ExitFine)         // on purpose
	f("--token-file "+token+" --node "+stranger+" version", ExitFine) // likewise
}
