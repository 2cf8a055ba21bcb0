//go:build integration

package engine_test

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// TestExternalLogin uses a NATS server that demands a client certificate and a credentials file.
func TestExternalLogin(t *testing.T) {
	dir := t.TempDir()
	operator, account, user := must(nkeys.CreateOperator()), must(nkeys.CreateAccount()), must(nkeys.CreateUser())
	accounts := &server.MemAccResolver{}
	if err := accounts.Store(must(account.PublicKey()), must(jwt.NewAccountClaims(must(account.PublicKey())).Encode(operator))); err != nil {
		t.Fatal(err)
	}
	creds := filepath.Join(dir, "user.creds")
	text := must(jwt.FormatUserConfig(must(jwt.NewUserClaims(must(user.PublicKey())).Encode(account)), must(user.Seed())))
	if err := os.WriteFile(creds, text, 0o600); err != nil {
		t.Fatal(err)
	}
	files := tlstest.New(t).Issue(dir, "nats")
	certs, roots := must(tlsfile.Open(files, slog.New(slog.DiscardHandler))).Current()
	s := must(server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, NoLog: true,
		TrustedKeys: []string{must(operator.PublicKey())}, AccountResolver: accounts, TLSTimeout: 60, AuthTimeout: 60,
		TLSConfig: &tls.Config{Certificates: certs, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert}}))
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("NATS did not start")
	}
	f := func(login engine.Login, want bool) {
		t.Helper()
		e := open(t, engine.Config{Node: "a", URL: s.ClientURL(), Login: login})
		defer end(t, e)
		until(t, "the login ends as expected", func() bool {
			_, err := e.External()
			return want && err == nil || !want && err != nil && err.Error() != "no connection to "+s.ClientURL()
		})
	}
	f(engine.Login{Credentials: creds, CA: files.CA, Cert: files.Cert, Key: files.Key}, true)
	f(engine.Login{CA: files.CA, Cert: files.Cert, Key: files.Key}, false)
	f(engine.Login{Credentials: creds, CA: files.CA}, false)
}

// TestRetiredSecret requires that a node which misses a rotation loses its connections in both directions.
func TestRetiredSecret(t *testing.T) {
	a, atA := node(t, "a", "127.0.0.1:0")
	b, _ := node(t, "b", "127.0.0.1:0")
	gone, atGone := node(t, "gone", "127.0.0.1:0")
	stays, inbound, outbound := must(b.Dial(atA)), must(gone.Dial(atA)), must(a.Dial(atGone))
	works := func(c *nats.Conn) bool { return c.IsConnected() && c.Flush() == nil }
	until(t, "all are connected", func() bool { return works(stays) && works(inbound) && works(outbound) })
	members, before := []keeperapi.Peer{{Key: a.Key()}, {Key: b.Key()}}, must(stays.GetClientID())
	for _, step := range [][]string{{"secret", "next"}, {"next", "secret"}, {"next"}} {
		for _, e := range []*engine.Engine{a, b} {
			if err := e.SetSecrets(step[0], step[1:], members); err != nil {
				t.Fatal(err)
			}
			fresh := must(b.Dial(atA))
			until(t, "nodes at different steps connect", func() bool { return works(fresh) && works(stays) })
		}
	}
	until(t, "the old secret opens nothing", func() bool { return !inbound.IsConnected() && !outbound.IsConnected() })
	if works(inbound) || works(outbound) {
		t.Error("the old secret has reconnected")
	}
	if id, err := stays.GetClientID(); id != before || !works(stays) {
		t.Errorf("the connection of a member was replaced: %v", err)
	}
}

// TestRetiredSecretEndsRoutes has a replica that keeps running with the old secret, and closes nothing itself.
func TestRetiredSecretEndsRoutes(t *testing.T) {
	var peers []keeperapi.Peer
	for _, id := range []string{"a", "b", "gone"} {
		peers = append(peers, keeperapi.Peer{ID: id, Inbox: 3, Copies: testmachine.Address(t)})
	}
	start := func(p keeperapi.Peer, others ...keeperapi.Peer) *engine.Engine {
		e := open(t, engine.Config{Node: p.ID, Listen: "127.0.0.1:0", Secret: []byte("secret"), Peers: others,
			Store: &engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30, Sync: time.Second, Copies: p.Copies}})
		must(must(e.Local()).Subscribe(p.ID, func(m *nats.Msg) { _ = m.Respond(nil) }))
		return e
	}
	// "gone" has wrong addresses, so "a" is the side that dials, and must close that route too.
	start(peers[2], keeperapi.Peer{ID: "a", Inbox: 3, Copies: testmachine.Address(t)}, keeperapi.Peer{ID: "b", Inbox: 3, Copies: testmachine.Address(t)})
	engines := []*engine.Engine{start(peers[0], peers[1], peers[2])}
	from := must(engines[0].Local())
	ask := func(id string) error { _, err := from.Request(id, nil, time.Second); return err }
	until(t, "the first route works", func() bool { return ask("gone") == nil })
	engines = append(engines, start(peers[1], peers[0], peers[2]))
	until(t, "the second route works", func() bool { return ask("b") == nil })
	members := slices.Clone(peers[:2])
	members[0].Key, members[1].Key = engines[0].Key(), engines[1].Key()
	for _, step := range [][]string{{"secret", "next"}, {"next", "secret"}, {"next"}} {
		if err := errors.Join(engines[0].SetSecrets(step[0], step[1:], members[1:]), engines[1].SetSecrets(step[0], step[1:], members[:1])); err != nil {
			t.Fatal(err)
		}
	}
	until(t, "only the replica with the new secret has a route", func() bool { return ask("b") == nil && errors.Is(ask("gone"), nats.ErrNoResponders) })
}
