//go:build integration

package node_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// configured is a node with a keeper in a process of its own, as far as the node can tell.
type configured struct {
	*testnode.Node
	t       *testing.T
	keepers *testkeeper.Cluster
	keeper  *keeperapi.Client
	edit    func(*testnode.Config)
}

func startConfigured(t *testing.T, edit func(*testnode.Config)) *configured {
	c := &configured{t: t, keepers: testkeeper.Start(t, 1, nil)}
	c.keeper = c.keepers.Client()
	dir := t.TempDir()
	c.edit = func(cfg *testnode.Config) {
		cfg.Keeper.Addresses, cfg.StateDir, cfg.Fleet.Listen = c.keepers.Addresses(), dir, "off"
		edit(cfg)
	}
	c.Node = testnode.Start(t, c.edit)
	c.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	return c
}

func (c *configured) restart() {
	c.Stop()
	c.Node = testnode.Start(c.t, c.edit)
}

// try sets an item, or unsets it if content is empty.
func (c *configured) try(item, content string) error {
	a := keeperapi.Assign{Knob: keeperapi.ConfigPrefix + item, Unset: content == ""}
	if !a.Unset {
		info, err := c.keeper.PutDocument(c.t.Context(), keeperapi.DocumentRequest{Document: keeperapi.Document{Item: item, Content: []byte(content)}})
		if err != nil {
			return err
		}
		a.Value = info.ID
	}
	return c.assign(a)
}

func (c *configured) assign(a keeperapi.Assign) error {
	a.Scope = keeperapi.Fleet
	answer, err := c.keeper.Txn(c.t.Context(), keeperapi.TxnRequest{Txn: keeperapi.Txn{Changes: []keeperapi.Assign{a}}, Ask: keeperapi.Ask{WaitMS: keeperapi.WaitMaxMS}})
	if err == nil && answer.Applied.Applied != 1 {
		return fmt.Errorf("not applied: %+v", answer.Applied)
	}
	return err
}

func (c *configured) set(item, content string) {
	c.t.Helper()
	if err := c.try(item, content); err != nil {
		c.t.Fatal(err)
	}
}

// status opens a connection, which stays open until the test ends.
func (c *configured) status(query string, header ...string) int {
	c.t.Helper()
	q, _ := http.NewRequestWithContext(c.t.Context(), "GET", "http://"+c.Client()+"/connect?"+query, nil)
	if len(header) > 0 {
		q.Header.Set(header[0], header[1])
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { r.Body.Close() })
	return r.StatusCode
}

func TestTokenKeysFromTheKeepers(t *testing.T) {
	t.Parallel()
	own, secret, inSet := strings.Repeat("a", 32), strings.Repeat("b", 32), strings.Repeat("c", 32)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startConfigured(t, func(cfg *testnode.Config) { cfg.Auth, cfg.JWT.HS256SecretFile = "jwt", file })
	accepts := func(want ...string) {
		t.Helper()
		for _, key := range []string{own, secret, inSet} {
			token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString([]byte(key))
			if got := c.status("token=" + token); (got == http.StatusOK) != slices.Contains(want, key) {
				t.Errorf("key %.1s: status %d", key, got)
			}
		}
	}
	if err := c.try("token_secret", "short"); err == nil || !strings.Contains(err.Error(), "at least 32") {
		t.Errorf("a short secret: %v", err)
	}
	accepts(own)
	c.set("token_keys", `{"keys":[{"kty":"oct","k":"`+base64.RawURLEncoding.EncodeToString([]byte(inSet))+`"}]}`)
	accepts(own, inSet)
	c.set("token_secret", secret)
	accepts(secret, inSet)
	c.set("token_secret", "")
	accepts(own, inSet)
	until(t, "the unused secret leaves the disk", func() bool {
		files, _ := os.ReadDir(filepath.Join(c.StateDir(), "config"))
		return len(files) == 1
	})

	c.Stop()
	files, _ := filepath.Glob(filepath.Join(c.StateDir(), "config", "*"))
	if info, err := os.Stat(files[0]); err != nil || info.Mode() != 0o600 || os.WriteFile(files[0], []byte("damaged"), 0o600) != nil {
		t.Fatal(info, err)
	}
	c.restart()
	c.Eventually("the keeper sends the damaged document again", func(s *pushdapi.Stats) bool { return s.Auth.Keys == 4 })
	c.Stop()
	c.keepers.Stop(0)
	c.restart()
	accepts(own, inSet)
}

func TestClientCAFromTheKeepers(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	server, user := ca.Issue(t.TempDir(), "push.example"), ca.Issue(t.TempDir(), "ann")
	c := startConfigured(t, func(cfg *testnode.Config) {
		cfg.Auth, cfg.Listen, cfg.ListenTLS, cfg.Advertise = "cert", nil, []string{"127.0.0.1:0"}, []string{"https://push.example"}
		cfg.Keeper.Require = []string{"certificates", "client_ca"}
	})
	read := func(files ...string) (all string) {
		for _, name := range files {
			text, _ := os.ReadFile(name)
			all += string(text)
		}
		return all
	}
	if err := c.try("certificates", read(user.Cert, user.Key)); err == nil || !strings.Contains(err.Error(), "no certificate is valid for push.example") {
		t.Errorf("a certificate for another name: %v", err)
	}
	c.set("certificates", read(server.Key, server.CA, server.Cert))
	c.set("client_ca", read(user.CA))
	trust, _ := tlsfile.Client(server.CA)
	pair, _ := tls.LoadX509KeyPair(user.Cert, user.Key)
	trust.Certificates = []tls.Certificate{pair}
	r, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: trust}}).Get("https://" + c.Client() + "/connect")
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatal(r, err)
	}
	r.Body.Close()
	c.Eventually("the node is ready", (*pushdapi.Stats).Ready)
}

// startBehindProxy is startConfigured for a node that takes forwarded addresses. It returns the query of a login.
func startBehindProxy(t *testing.T) (c *configured, login string) {
	secret, file := strings.Repeat("a", 32), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString([]byte(secret))
	return startConfigured(t, func(cfg *testnode.Config) { cfg.Auth, cfg.JWT.HS256SecretFile = "jwt", file }), "token=" + token
}

func TestLongListsFromTheKeepers(t *testing.T) {
	t.Parallel()
	c, login := startBehindProxy(t)
	var long strings.Builder
	entries := testsize.Pick(50_000, 3000)
	for i := range entries {
		fmt.Fprintf(&long, "10.%d.%d.7\n", i/256, i%256)
	}
	f := func(address string, want int) {
		t.Helper()
		if got := c.status(login, "X-Forwarded-For", address); got != want {
			t.Errorf("%s: status %d, want %d", address, got, want)
		}
	}
	c.set("deny", long.String())
	f("10.10.3.7", 403)
	f("10.10.3.8", 200)
	c.set("allow", "10.0.0.0/8 # the office")
	f("10.10.3.7", 403)
	f("10.10.3.8", 200)
	f("192.0.2.1", 403)
	if err := c.assign(keeperapi.Assign{Knob: "conns.allow", Value: "192.0.2.1"}); err != nil {
		t.Fatal(err)
	}
	f("192.0.2.1", 200)
	f("10.10.3.8", 200)
}

// hooks is a back end that keeps the requests which are signed with its secret.
type hooks struct {
	*httptest.Server
	secret string
	mu     sync.Mutex
	got    string
}

func startHooks(t *testing.T, letter string) *hooks {
	key := strings.Repeat(letter, 32)
	h := &hooks{secret: "whsec_" + base64.StdEncoding.EncodeToString([]byte(key))}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mac := hmac.New(sha256.New, []byte(key))
		fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"), body)
		if r.Header.Get("Webhook-Signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.got += string(body)
	}))
	t.Cleanup(h.Close)
	return h
}

func (h *hooks) await(t *testing.T, part string) {
	t.Helper()
	until(t, "the back end gets "+part, func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return strings.Contains(h.got, part)
	})
}

func TestWebhooksAndApplicationsFromTheKeepers(t *testing.T) {
	t.Parallel()
	general, shop := startHooks(t, "a"), startHooks(t, "b")
	c := startConfigured(t, func(cfg *testnode.Config) { cfg.Apps = []string{"chat"} })
	fields := func(url, secret string) string { return fmt.Sprintf("url = %q\nsecrets = [%q]\n", url, secret) }
	for content, want := range map[string]string{"[Shop]": "not a valid application name", "[shop]\nsecrest = []": "unknown field", "[shop]\n" + fields(shop.URL, "hunter2"): "a secret must be whsec_"} {
		if err := c.try("apps", content); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", content, err, want)
		}
	}

	c.set("webhook", fields(shop.URL, general.secret))
	c.status("user=ann")
	c.Eventually("the wrong back end refuses", func(s *pushdapi.Stats) bool { return s.Events != nil && s.Events.Failing != "" })
	c.set("webhook", fields(general.URL, general.secret))
	general.await(t, `"user":"ann"`)

	c.set("apps", "[shop]\n"+fields(shop.URL, shop.secret))
	until(t, "the keeper knows the new application's knobs", func() bool { return c.assign(keeperapi.Assign{Knob: "app.shop.conns_max", Value: "1"}) == nil })
	limited := func() {
		t.Helper()
		if first, second := c.status("user=shop:bob"), c.status("user=shop:eve"); first != 200 || second != 429 || len(c.Stats().Apps) != 2 {
			t.Errorf("status %d and %d, applications %+v", first, second, c.Stats().Apps)
		}
	}
	limited()
	shop.await(t, `"user":"shop:bob"`)

	c.Stop()
	c.keepers.Stop(0)
	c.restart()
	limited()
	c.keepers.Run(0)
	c.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	c.set("apps", "")
	if got := c.status("user=shop:eve"); got != 200 || len(c.Stats().Apps) != 1 {
		t.Errorf("after the removal: status %d, applications %+v", got, c.Stats().Apps)
	}
	general.await(t, `"user":"shop:eve"`)
}

func TestPusherApplicationsFromTheKeepers(t *testing.T) {
	t.Parallel()
	c := startConfigured(t, func(*testnode.Config) {})
	document := func(secret string) string { return fmt.Sprintf("[shop]\nid = '1'\nkey = 'k'\nsecrets = [%q]", secret) }
	if err := c.try("pusher", document("")); err == nil || !strings.Contains(err.Error(), "must not be empty") {
		t.Errorf("an empty secret: %v", err)
	}
	// join subscribes a new connection to a presence channel, and returns the answer.
	join := func(user, secret string) (answer string, next func() string) {
		conn, early, _, err := ws.Dial(t.Context(), "ws://"+c.Client()+"/app/k?protocol=7")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		in := struct {
			io.Reader
			io.Writer
		}{conn, conn}
		if early != nil {
			in.Reader = early
		}
		next = func() string {
			text, err := wsutil.ReadServerText(in)
			if err != nil {
				t.Fatal(err)
			}
			return string(text)
		}
		member := fmt.Sprintf(`{"user_id":%q}`, user)
		mac := hmac.New(sha256.New, []byte(secret))
		fmt.Fprintf(mac, "%s:presence-room:%s", regexp.MustCompile(`\d+\.\d+`).FindString(next()), member)
		_ = wsutil.WriteClientText(conn, fmt.Appendf(nil, `{"event":"pusher:subscribe","data":{"channel":"presence-room","auth":"k:%x","channel_data":%q}}`, mac.Sum(nil), member))
		return next(), next
	}
	old, current := strings.Repeat("a", 20), strings.Repeat("b", 20)
	c.set("pusher", document(old))
	first, next := join("ann", old)
	c.set("pusher", document(current))
	refused, _ := join("eve", old)
	second, _ := join("bob", current)
	if !strings.Contains(first, "succeeded") || strings.Contains(refused, "succeeded") || !strings.Contains(second, "succeeded") {
		t.Fatalf("before the rotation: %s\nwith the old secret: %s\nwith the new secret: %s", first, refused, second)
	}
	for text := ""; !strings.Contains(text, "member_added") || !strings.Contains(text, "bob"); {
		text = next()
	}
}

func TestLimitBelowTheOpenConnectionsMustBeIntended(t *testing.T) {
	t.Parallel()
	c := startConfigured(t, func(*testnode.Config) {})
	for range 3 {
		c.status("user=ann&group=a&group=b")
	}
	for knob, want := range map[string]string{"conns.max": "the node has 3", "user.sessions_max": "one user has 3", "conn.groups_max": "3 connections would lose groups"} {
		change := keeperapi.Assign{Knob: knob, Scope: keeperapi.Fleet, Value: "1"}
		if err := c.assign(change); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "--intended") {
			t.Errorf("%s: got %v, want %q", knob, err, want)
		}
		if _, err := c.keeper.Txn(t.Context(), keeperapi.TxnRequest{Txn: keeperapi.Txn{Changes: []keeperapi.Assign{change}}, Intended: true}); err != nil {
			t.Errorf("%s, as intended: %v", knob, err)
		}
	}
}
