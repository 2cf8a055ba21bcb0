package auth

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"io"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// jwks writes a set of public keys by kid.
func jwks(t testing.TB, keys map[string]any) []byte {
	t.Helper()
	var set struct {
		Keys []map[string]string `json:"keys"`
	}
	for id, of := range keys {
		j := map[string]string{"kid": id}
		switch k := of.(type) {
		case []byte:
			j["kty"], j["k"] = "oct", raw64.EncodeToString(k)
		case ed25519.PrivateKey:
			j["kty"], j["crv"], j["x"] = "OKP", "Ed25519", raw64.EncodeToString(k.Public().(ed25519.PublicKey))
		case *rsa.PrivateKey:
			j["kty"], j["n"], j["e"] = "RSA", raw64.EncodeToString(k.N.Bytes()), raw64.EncodeToString(big.NewInt(int64(k.E)).Bytes())
		case *ecdsa.PrivateKey:
			point, err := k.PublicKey.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			j["kty"], j["crv"], j["x"], j["y"] = "EC", "P-256", raw64.EncodeToString(point[1:33]), raw64.EncodeToString(point[33:])
		}
		set.Keys = append(set.Keys, j)
	}
	data, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func newEC(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// ed25519Alg is EdDSA by its newer name.
type ed25519Alg struct{ jwt.SigningMethodEd25519 }

func (*ed25519Alg) Alg() string { return "Ed25519" }

// issue signs with a key of a set.
func (b *bench) issue(t testing.TB, m jwt.SigningMethod, key any, header, edits map[string]any) string {
	t.Helper()
	token := jwt.NewWithClaims(m, b.good(edits))
	for name, v := range header {
		token.Header[name] = v
	}
	s, err := token.SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestKeysByName(t *testing.T) {
	b := newBench(t)
	ec, other := newEC(t), newEC(t)
	b.files.Store("set", jwks(t, map[string]any{"hs": b.secret, "ed": b.edKey, "rs": b.rsaKey, "ec": ec, "ec2": other}))
	o := fileOptions{Keys: "set", ReadFile: b.readFile, Now: func() time.Time { return b.now }}
	v := b.verifier(t, o)
	o.Audience = "push"
	named := b.verifier(t, o)
	f := func(v Verifier, m jwt.SigningMethod, key any, header, edits map[string]any, want Code, part string) {
		t.Helper()
		_, err := v.Verify(b.issue(t, m, key, header, edits), 0)
		if code := codeOf(Identity{}, err); code != want || err != nil && !strings.Contains(err.Error(), part) {
			t.Errorf("%s %v %v: %v, want %q and %q", m.Alg(), header, edits, err, want, part)
		}
	}
	kid := func(id string) map[string]any { return map[string]any{"kid": id} }
	f(v, jwt.SigningMethodHS256, b.secret, kid("hs"), nil, "", "")
	f(v, jwt.SigningMethodEdDSA, b.edKey, kid("ed"), nil, "", "")
	f(v, &ed25519Alg{}, b.edKey, kid("ed"), nil, "", "")
	f(v, jwt.SigningMethodRS256, b.rsaKey, kid("rs"), nil, "", "")
	f(v, jwt.SigningMethodES256, ec, kid("ec"), nil, "", "")
	f(v, jwt.SigningMethodES256, other, nil, nil, "", "") // without kid all are tried
	f(v, jwt.SigningMethodES256, other, kid("ec"), nil, CodeSignature, "not signed by")
	f(v, jwt.SigningMethodES256, ec, kid("gone"), nil, CodeSignature, "kid")
	f(v, jwt.SigningMethodES256, ec, kid("rs"), nil, CodeSignature, "kid") // a key is of one algorithm
	f(v, jwt.SigningMethodHS512, b.secret, kid("hs"), nil, CodeAlgorithm, "alg")
	f(v, jwt.SigningMethodES256, ec, map[string]any{"crit": []string{"exp"}, "kid": "ec"}, nil, CodeClaims, "crit")
	f(v, jwt.SigningMethodES256, ec, kid("ec"), map[string]any{"aud": "bank"}, CodeClaims, "aud")
	f(named, jwt.SigningMethodES256, ec, kid("ec"), map[string]any{"aud": "bank"}, CodeClaims, "aud")
	f(named, jwt.SigningMethodES256, ec, kid("ec"), map[string]any{"aud": "push"}, "", "")
	f(named, jwt.SigningMethodES256, ec, kid("ec"), nil, CodeClaims, "aud")

	b.files.Store("pem", append(publicPEM(t, ec.Public()), b.edPEM...))
	o.Keys, o.Audience = "pem", ""
	v = b.verifier(t, o)
	f(v, jwt.SigningMethodES256, ec, kid("any"), nil, "", "")
	f(v, jwt.SigningMethodEdDSA, b.edKey, nil, nil, "", "")
	f(v, jwt.SigningMethodES256, other, nil, nil, CodeSignature, "")
}

// TestRotation: while keys come and go no token is refused that is signed with
// one that is in the file.
func TestRotation(t *testing.T) {
	b := newBench(t)
	type issuer struct {
		kid string
		key *ecdsa.PrivateKey
	}
	var now atomic.Pointer[issuer]
	next := func(kid string) {
		fresh := &issuer{kid, newEC(t)}
		set := map[string]any{kid: fresh.key}
		if old := now.Load(); old != nil {
			set[old.kid] = old.key
		}
		b.files.Store("set", jwks(t, set))
		now.Store(fresh)
	}
	next("0")
	v := b.verifier(t, fileOptions{Keys: "set", ReadFile: b.readFile, Now: func() time.Time { return b.now }})
	var clients sync.WaitGroup
	var taken atomic.Int64
	end := make(chan struct{})
	for range 4 {
		clients.Go(func() {
			for {
				select {
				case <-end:
					return
				default:
				}
				by := now.Load()
				token := b.issue(t, jwt.SigningMethodES256, by.key, map[string]any{"kid": by.kid}, nil)
				if _, err := v.Verify(token, 0); err != nil && now.Load() == by { // else its key may be gone by right
					t.Errorf("refused: %v", err)
				}
				taken.Add(1)
			}
		})
	}
	for i := range 50 {
		for before := taken.Load(); taken.Load() < before+4; {
			runtime.Gosched()
		}
		next(strings.Repeat("k", i+1))
	}
	close(end)
	clients.Wait()
}

// site answers for the URL of keys; no socket is opened.
type site func(*http.Request) (*http.Response, error)

func (s site) RoundTrip(r *http.Request) (*http.Response, error) { return s(r) }

// TestKeysOfAURL: a token is refused only by what the URL says after it has come,
// the URL is spared, and while it is down the last good keys stay in use.
func TestKeysOfAURL(t *testing.T) {
	b := newBench(t)
	first, second := newEC(t), newEC(t)
	old, both := string(jwks(t, map[string]any{"1": first})), string(jwks(t, map[string]any{"1": first, "2": second}))
	saved := filepath.Join(t.TempDir(), "state", "keys.json")
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		type reply struct {
			status int
			body   string
		}
		var now atomic.Pointer[reply]
		s := site(func(*http.Request) (*http.Response, error) {
			asked.Add(1)
			time.Sleep(time.Second)
			r := now.Load()
			if r.status == 0 {
				return nil, errors.New("connection refused")
			}
			return &http.Response{StatusCode: r.status, Header: http.Header{"Location": {"https://other.test/"}}, Body: io.NopCloser(strings.NewReader(r.body))}, nil
		})
		answer := func(status int, body string) { now.Store(&reply{status, body}) }
		stop := func() {}
		start := func() *JWT {
			v, err := newJWT(fileOptions{Keys: "https://id.test/jwks", Saved: saved, Client: &http.Client{Transport: s}})
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan struct{})
			var running sync.WaitGroup
			running.Go(func() { v.Watch(done) })
			stop = func() { close(done); running.Wait() }
			return v
		}
		var v *JWT
		f := func(what, kid string, key *ecdsa.PrivateKey, want Code, times int32) { // times < 0: any number
			t.Helper()
			b.now = time.Now()
			token := b.issue(t, jwt.SigningMethodES256, key, map[string]any{"kid": kid}, nil)
			code := codeOf(v.Verify(token, 0))
			for code == CodeKeys && time.Since(b.now) < 4*time.Second { // a login gives up after 5 s
				time.Sleep(200 * time.Millisecond)
				code = codeOf(v.Verify(token, time.Since(b.now)))
			}
			if code != want || times >= 0 && asked.Load() != times {
				t.Errorf("%s: code %q, want %q; asked %d times, want %d", what, code, want, asked.Load(), times)
			}
		}
		answer(200, old)
		v = start()
		f("before any key is known", "1", first, "", 1)
		answer(200, both)
		f("a new key", "2", second, "", 2)
		var many sync.WaitGroup
		for range 100 {
			many.Go(func() {
				_, _ = v.Verify(b.issue(t, jwt.SigningMethodES256, second, map[string]any{"kid": rand.Text()}, nil), 0)
			})
		}
		many.Wait()
		f("a key of nobody", "3", second, CodeSignature, 3)
		f("a known one meanwhile", "2", second, "", 3)
		before := asked.Load()
		time.Sleep(askEvery)
		if n := asked.Load() - before; n < 1 || n > 2 {
			t.Errorf("asked %d times in %s though nobody wanted it", n, askEvery)
		}
		answer(302, "")
		time.Sleep(askEvery + 2*time.Second)
		f("moved", "2", second, "", -1)
		if _, failing := v.State(); len(failing) != 1 {
			t.Error("a redirect was followed")
		}
		f("a new key while the URL fails", "3", second, CodeKeys, -1)
		stop()

		answer(0, "")
		v = start()
		f("after a restart, the URL being down", "2", second, "", -1)
		time.Sleep(2 * time.Second)
		f("and later", "2", second, "", -1)
		answer(200, string(jwks(t, map[string]any{"hs": b.secret})))
		time.Sleep(askAgain)
		if _, failing := v.State(); len(failing) != 1 {
			t.Error("a shared secret was taken from a URL")
		}
		answer(200, strings.Repeat(" ", setMax+1))
		time.Sleep(askAgain)
		if _, failing := v.State(); len(failing) != 1 {
			t.Error("a set without end was taken")
		}
		f("after all of this", "2", second, "", -1)
		stop()
	})
	if data, err := os.ReadFile(saved); err != nil || !strings.Contains(string(data), "https://id.test/jwks") {
		t.Errorf("saved: %s, %v", data, err)
	}
}

// TestURLsRefused: nothing is asked, these are only read.
func TestURLsRefused(t *testing.T) {
	f := func(url, part string) {
		t.Helper()
		if _, err := newJWT(fileOptions{Keys: url}); (err == nil) != (part == "") || err != nil && !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want %q", url, err, part)
		}
	}
	f("https://id.test/jwks", "")
	f("http://127.0.0.1:8080/jwks", "")
	f("http://[::1]/jwks", "")
	f("http://id.test/jwks", "use https")
	f("ftp://id.test/jwks", "https://HOST")
	f("https://me:secret@id.test/jwks", "without a password")
	f("https://", "https://HOST")
}

func FuzzKeys(f *testing.F) {
	b := newBench(f)
	f.Add(jwks(f, map[string]any{"hs": b.secret, "ed": b.edKey, "rs": b.rsaKey, "ec": newEC(f)}))
	f.Add(append(b.edPEM, b.rsaPEM...))
	f.Add([]byte(`{"keys":[{"kty":"EC","crv":"P-256","x":"AA","y":7},null,[]]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseKeys(data)
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("%d keys and %v", len(keys), err)
		}
		for _, k := range keys {
			if k.signed(k.algs[0], "text", nil) {
				t.Errorf("%s key takes what nobody signed", k.algs)
			}
		}
	})
}
