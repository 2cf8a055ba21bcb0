//go:build e2e

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// issuer signs tokens with its newest key, and publishes that one and the two
// before it as a JSON Web Key Set.
type issuer struct {
	t       *testing.T
	publish func([]byte)
	newest  atomic.Pointer[signer]
	set     []map[string]string
}

type signer struct {
	kid string
	key *ecdsa.PrivateKey
}

func (i *issuer) rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		i.t.Fatal(err)
	}
	point, err := key.PublicKey.Bytes()
	if err != nil {
		i.t.Fatal(err)
	}
	kid := rand.Text()
	i.set = append(i.set, map[string]string{"kty": "EC", "crv": "P-256", "kid": kid,
		"x": base64.RawURLEncoding.EncodeToString(point[1:33]), "y": base64.RawURLEncoding.EncodeToString(point[33:])})
	i.set = i.set[max(0, len(i.set)-3):]
	data, err := json.Marshal(map[string]any{"keys": i.set})
	if err != nil {
		i.t.Fatal(err)
	}
	i.publish(data)
	i.newest.Store(&signer{kid, key})
}

func (i *issuer) token(conn int) string {
	by := i.newest.Load()
	t := jwt.NewWithClaims(jwt.SigningMethodES256, jwt.MapClaims{"sub": "u-" + itoa(conn), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()})
	t.Header["kid"] = by.kid
	s, err := t.SignedString(by.key)
	if err != nil {
		i.t.Error(err)
	}
	return s
}

// TestKeyRotation lets 10,000 clients in while the keys of their tokens change
// again and again, each used the moment it is published. Not one is refused.
func TestKeyRotation(t *testing.T) {
	t.Parallel()
	f := func(keys string, rotations int, i *issuer) {
		t.Helper()
		i.t = t
		i.rotate()
		n := startPushd(t, "--auth", "jwt", "--auth-jwt-keys", keys, "--knob", "handshake.timeout=1m")
		opened, leave := comeIn(t, n.client[0], i)
		defer leave()
		for r := range rotations { // what is under way is far less than between two keys
			eventually(t, "clients come in", func() bool { return opened() >= soakConns*r/rotations })
			i.rotate()
		}
		eventually(t, "all are in", func() bool { return opened() == soakConns })
		st, err := n.API.Stats(t.Context())
		if err != nil || st.ClosedBy["auth"]+st.ClosedBy["handshake_timeout"] != 0 || st.Auth.Keys != min(3, rotations+1) {
			t.Errorf("%s: closed %v, %d keys, %v", keys, st.ClosedBy, st.Auth.Keys, err)
		}
	}
	file := filepath.Join(t.TempDir(), "keys.json")
	f(file, 10, &issuer{publish: func(set []byte) {
		if err := os.WriteFile(file+".new", set, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}})
	var set atomic.Pointer[[]byte]
	var asked atomic.Int64
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.Write(*set.Load())
	}))
	defer site.Close()
	f(site.URL, 3, &issuer{publish: func(b []byte) { set.Store(&b) }})
	if n := asked.Load(); n > 100 {
		t.Errorf("%d clients made the node ask %d times for keys", soakConns, n)
	}
}

// comeIn lets soakConns clients connect, some at a time, each with a new token. One
// that loses patience tries again; one that is refused fails the test.
func comeIn(t *testing.T, node string, i *issuer) (opened func() int, leave func()) {
	var s *swarm.Swarm
	var next, open atomic.Int64
	dial := func(conn int) {
		if err := s.Dial(conn, swarm.Request{Token: i.token(conn), Proto: push.ProtoWS}); err != nil {
			t.Error(err)
		}
	}
	following := func() {
		if conn := int(next.Add(1)) - 1; conn < soakConns {
			dial(conn)
		}
	}
	s, err := swarm.New(swarm.Options{Target: netip.MustParseAddrPort(node), Conns: soakConns, Manual: true, Hooks: swarm.Hooks{
		Open: func(int) { open.Add(1); following() },
		Failed: func(conn int, why string) {
			if why != "handshake timeout" {
				t.Errorf("client %d did not get in: %s", conn, why)
				return
			}
			dial(conn)
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	s.Start(t.Context())
	for range 100 {
		following()
	}
	return func() int { return int(open.Load()) }, func() { s.Close() }
}
