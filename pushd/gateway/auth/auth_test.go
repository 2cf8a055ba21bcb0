package auth

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// bench holds one key of each kind, files of them, and a clock that stands still.
type bench struct {
	files sync.Map // name to []byte

	secret []byte
	edKey  ed25519.PrivateKey
	rsaKey *rsa.PrivateKey
	edPEM  []byte
	rsaPEM []byte
	now    time.Time
}

func newBench(t testing.TB) *bench {
	t.Helper()
	edPub, edKey, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	b := &bench{secret: []byte(strings.Repeat("s", 32)), edKey: edKey, rsaKey: rsaKey,
		edPEM: publicPEM(t, edPub), rsaPEM: publicPEM(t, rsaKey.Public()),
		now: time.Date(2026, 11, 21, 14, 3, 7, 0, time.UTC)}
	b.files.Store("secret", append(b.secret, '\n'))
	b.files.Store("ed.pem", b.edPEM)
	b.files.Store("rs.pem", b.rsaPEM)
	return b
}

func (b *bench) readFile(name string) ([]byte, error) {
	if data, ok := b.files.Load(name); ok {
		return data.([]byte), nil
	}
	return nil, fmt.Errorf("open %s: %w", name, fs.ErrNotExist)
}

func publicPEM(t testing.TB, key crypto.PublicKey) []byte {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

func (b *bench) options() fileOptions {
	return fileOptions{HS256SecretFile: "secret", Ed25519PublicKeyFile: "ed.pem", RS256PublicKeyFile: "rs.pem",
		ReadFile: b.readFile, Now: func() time.Time { return b.now }}
}

func (b *bench) verifier(t testing.TB, o fileOptions) Verifier {
	t.Helper()
	v, err := newJWT(o)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func (b *bench) sign(t testing.TB, m jwt.SigningMethod, key any, c jwt.MapClaims) string {
	t.Helper()
	s, err := jwt.NewWithClaims(m, c).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// good are claims that a default verifier takes, changed by edits.
func (b *bench) good(edits jwt.MapClaims) jwt.MapClaims {
	c := jwt.MapClaims{"sub": "u-1", "exp": b.now.Add(time.Hour).Unix()}
	for k, v := range edits {
		if v == nil {
			delete(c, k)
		} else {
			c[k] = v
		}
	}
	return c
}

func TestVerifyTakesEachAlgorithm(t *testing.T) {
	b := newBench(t)
	v := b.verifier(t, b.options())
	f := func(m jwt.SigningMethod, key any) {
		t.Helper()
		id, err := v.Verify(b.sign(t, m, key, b.good(jwt.MapClaims{"groups": []string{"g"}, "logins": []string{"u-2"}})), 0)
		want := Identity{Users: []string{"u-1"}, Groups: []string{"g"}, Logins: []string{"u-2"}, Expires: b.now.Add(time.Hour)}
		id.Expires = id.Expires.UTC()
		if want.Key = id.Key; !v.(*JWT).HasKey(id.Key) {
			t.Errorf("%s: the key %x is not in force", m.Alg(), id.Key)
		}
		if err != nil || !reflect.DeepEqual(id, want) {
			t.Errorf("%s: %+v, %v; want %+v", m.Alg(), id, err, want)
		}
	}
	f(jwt.SigningMethodHS256, b.secret)
	f(jwt.SigningMethodEdDSA, b.edKey)
	f(jwt.SigningMethodRS256, b.rsaKey)
}

func TestVerifyRefuses(t *testing.T) {
	b := newBench(t)
	o := b.options()
	o.Audience, o.Issuer, o.Leeway = "push", "shop", 10*time.Second
	v := b.verifier(t, o)
	f := func(edits jwt.MapClaims, want Code) {
		t.Helper()
		c := b.good(jwt.MapClaims{"aud": "push", "iss": "shop"})
		for k, val := range edits {
			c[k] = val
			if val == nil {
				delete(c, k)
			}
		}
		_, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, c), 0)
		if code := codeOf(Identity{}, err); code != want {
			t.Errorf("claims %v: code %q, want %q", c, code, want)
		}
		for name := range edits {
			if err != nil && !strings.Contains(err.Error(), name) {
				t.Errorf("claims %v: %v does not name %s", c, err, name)
			}
		}
	}
	at := func(d time.Duration) int64 { return b.now.Add(d).Unix() }
	f(nil, "")
	f(jwt.MapClaims{"exp": at(-9 * time.Second)}, "") // within the leeway
	f(jwt.MapClaims{"exp": at(-11 * time.Second)}, CodeExpired)
	f(jwt.MapClaims{"exp": nil}, CodeClaims)
	f(jwt.MapClaims{"exp": "tomorrow"}, CodeClaims)
	f(jwt.MapClaims{"exp": fmt.Sprint(at(time.Minute))}, "")
	f(jwt.MapClaims{"exp": fmt.Sprint(at(-time.Minute))}, CodeExpired)
	f(jwt.MapClaims{"exp": float64(at(0)) + 0.4}, "")
	f(jwt.MapClaims{"exp": at(time.Minute) * 1000}, "") // JavaScript's Date
	f(jwt.MapClaims{"exp": at(-time.Minute) * 1000}, CodeExpired)
	f(jwt.MapClaims{"exp": at(time.Minute) * 1e9}, CodeClaims)
	f(jwt.MapClaims{"exp": int64(math.MaxInt64)}, "") // how Java says never
	f(jwt.MapClaims{"exp": 9999999999}, "")
	f(jwt.MapClaims{"nbf": at(time.Minute) * 1000}, CodeClaims)
	f(jwt.MapClaims{"nbf": at(9 * time.Second)}, "")
	f(jwt.MapClaims{"nbf": at(time.Minute)}, CodeClaims)
	f(jwt.MapClaims{"aud": []string{"other", "push"}}, "")
	f(jwt.MapClaims{"aud": "other"}, CodeClaims)
	f(jwt.MapClaims{"aud": nil}, CodeClaims)
	f(jwt.MapClaims{"aud": map[string]any{"push": 1}}, CodeClaims)
	f(jwt.MapClaims{"aud": []any{7, "push"}}, "")
	f(jwt.MapClaims{"iss": "other"}, CodeClaims)
	f(jwt.MapClaims{"iss": nil}, CodeClaims)
	f(jwt.MapClaims{"sub": nil}, CodeClaims)
	f(jwt.MapClaims{"sub": 7}, CodeClaims)
	f(jwt.MapClaims{"sub": strings.Repeat("x", 255)}, "")
	f(jwt.MapClaims{"sub": strings.Repeat("x", 256)}, CodeClaims)
	f(jwt.MapClaims{"sub": "a\nb"}, CodeClaims)
	f(jwt.MapClaims{"groups": []string{""}}, CodeClaims)
	f(jwt.MapClaims{"groups": []string{strings.Repeat("x", 256)}}, CodeClaims)
	f(jwt.MapClaims{"groups": make([]string, GroupsMax+1)}, CodeClaims)
	f(jwt.MapClaims{"groups": "g"}, CodeClaims)
	f(jwt.MapClaims{"groups": []any{7}}, CodeClaims)
	f(jwt.MapClaims{"logins": []string{strings.Repeat("x", 256)}}, CodeClaims)
	f(jwt.MapClaims{"logins": []string{"u-2", "*"}}, CodeClaims) // only alone is it a wildcard
	f(jwt.MapClaims{"logins": []string{"acme:*"}}, CodeClaims)
	f(jwt.MapClaims{"sub": "acme:*"}, CodeClaims)
	f(jwt.MapClaims{"groups": []string{"room:*"}}, CodeClaims)
	f(jwt.MapClaims{"binds": []string{"*:doc:*"}}, CodeClaims)
	f(jwt.MapClaims{"publishes": []string{"acme:*:chat"}}, CodeClaims)
	f(jwt.MapClaims{"binds": []string{"*", "room:*", "a*b"}, "groups": []string{"a*b"}}, "")
	f(jwt.MapClaims{"binds": "g"}, CodeClaims)
	f(jwt.MapClaims{"binds": []string{"a\nb"}}, CodeClaims)
}

func TestVerifyRefusesForgeries(t *testing.T) {
	b := newBench(t)
	o := b.options()
	o.HS256SecretFile = "" // only public keys: the classic confusion
	public := b.verifier(t, o)
	all := b.verifier(t, b.options())
	other := newBench(t)
	f := func(v Verifier, token string, want Code) {
		t.Helper()
		if code := codeOf(v.Verify(token, 0)); code != want {
			t.Errorf("token %.60s…: code %q, want %q", token, code, want)
		}
	}
	c := b.good(nil)
	f(public, b.sign(t, jwt.SigningMethodHS256, b.rsaPEM, c), CodeAlgorithm)
	f(all, b.sign(t, jwt.SigningMethodHS256, b.rsaPEM, c), CodeSignature)
	f(all, b.sign(t, jwt.SigningMethodHS256, []byte(b.edKey.Public().(ed25519.PublicKey)), c), CodeSignature)
	f(all, b.sign(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, c), CodeAlgorithm)
	f(all, b.sign(t, jwt.SigningMethodHS512, b.secret, c), CodeAlgorithm)
	f(all, b.sign(t, jwt.SigningMethodPS256, b.rsaKey, c), CodeAlgorithm)
	f(all, b.sign(t, jwt.SigningMethodRS256, other.rsaKey, c), CodeSignature)
	f(all, b.sign(t, jwt.SigningMethodEdDSA, other.edKey, c), CodeSignature)

	good := b.sign(t, jwt.SigningMethodHS256, b.secret, c)
	head, rest, _ := strings.Cut(good, ".")
	body, sig, _ := strings.Cut(rest, ".")
	admin := strings.Split(b.sign(t, jwt.SigningMethodHS256, other.secret[:31], b.good(jwt.MapClaims{"sub": "admin"})), ".")[1]
	f(all, head+"."+admin+"."+sig, CodeSignature)
	f(all, head+"."+body+".", CodeSignature)
	f(all, head+"."+body, CodeMalformed)
	f(all, "", CodeMalformed)
	f(all, "a.b.c", CodeMalformed)
	f(all, strings.Repeat("x", TokenMax+1), CodeMalformed)
	f(all, strings.Repeat(".", TokenMax), CodeMalformed)
}

// Issuers sign with the file as it is, with its line, or without its blanks.
func TestSecretWithOrWithoutItsEnd(t *testing.T) {
	b := newBench(t)
	o := b.options()
	b.files.Store("secret", []byte(string(b.secret)+" \r\n"))
	v := b.verifier(t, o)
	for _, end := range []string{"", " ", " \r\n"} {
		if _, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, append(b.secret[:32:32], end...), b.good(nil)), 0); err != nil {
			t.Errorf("signed with %q at the end: %v", end, err)
		}
	}
}

func TestErrorsSayNothingOfTheToken(t *testing.T) {
	b := newBench(t)
	v := b.verifier(t, b.options())
	_, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, []byte("wrong"), b.good(jwt.MapClaims{"sub": "very-secret-name"})), 0)
	if err == nil || strings.Contains(err.Error(), "very-secret-name") || strings.Contains(err.Error(), "eyJ") {
		t.Errorf("the error leaks: %v", err)
	}
}

func TestMayLogin(t *testing.T) {
	b := newBench(t)
	v := b.verifier(t, b.options())
	f := func(logins []string, user string, want bool) {
		t.Helper()
		id, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(jwt.MapClaims{"logins": logins})), 0)
		if err != nil || id.MayLogin(user) != want {
			t.Errorf("logins %q: MayLogin(%q) = %v, %v; want %v", logins, user, !want, err, want)
		}
	}
	f(nil, "u-1", true) // itself
	f(nil, "u-2", false)
	f([]string{"u-2"}, "u-2", true)
	f([]string{"u-2"}, "u-3", false)
	f([]string{"*"}, "u-3", true)
}

func TestMayBind(t *testing.T) {
	b := newBench(t)
	v := b.verifier(t, b.options())
	f := func(binds any, group string, want bool) {
		t.Helper()
		c := b.good(nil)
		c["binds"] = binds
		id, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, c), 0)
		if err != nil || id.Binds == nil || MayBind(slices.Values(id.Binds), group) != want {
			t.Errorf("binds %q: MayBind(%q) = %v, %v; want %v", binds, group, !want, err, want)
		}
	}
	f(nil, "g", false) // null
	f([]string{}, "g", false)
	f([]string{"g"}, "g", true)
	f([]string{"g"}, "gg", false)
	f([]string{"news", "shop:*"}, "shop:7", true)
	f([]string{"news", "shop:*"}, "shop:", true)
	f([]string{"news", "shop:*"}, "shop", false)
	f([]string{"a*b"}, "aab", false)
	f([]string{"*"}, "any", true)
	if id, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(nil)), 0); err != nil || id.Binds != nil {
		t.Errorf("without the claim: %v, %v", id.Binds, err)
	}
}

func TestOpen(t *testing.T) {
	id, err := Open([]string{"a", "b"}, []string{"g"})
	if err != nil || !id.MayLogin("anybody") || id.Users[0] != "a" || !id.Expires.IsZero() {
		t.Errorf("Open: %+v, %v", id, err)
	}
	for _, users := range [][]string{nil, {""}, {strings.Repeat("x", 256)}, {"\xff"}, {"a\nb"}, {"a\u2028b"}} {
		if code := codeOf(Open(users, nil)); code != CodeClaims {
			t.Errorf("Open(%q): code %q", users, code)
		}
	}
}

func TestNewJWTRefusesBadKeys(t *testing.T) {
	b := newBench(t)
	small, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Skip("this Go refuses to make a 1024-bit key to test with:", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(b.edKey)
	if err != nil {
		t.Fatal(err)
	}
	f := func(flag, content, part string) {
		t.Helper()
		b.files.Store("f", []byte(content))
		o := fileOptions{ReadFile: b.readFile}
		switch flag {
		case "hs":
			o.HS256SecretFile = "f"
		case "ed":
			o.Ed25519PublicKeyFile = "f"
		case "rs":
			o.RS256PublicKeyFile = "f"
		case "keys":
			o.Keys = "f"
		}
		if _, err := newJWT(o); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("NewJWT: %v, want it to say %q", err, part)
		}
	}
	privatePEM := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	f("hs", "short\n", "openssl rand")
	f("hs", string(b.rsaPEM), "contains PEM")
	f("ed", "x", "no PEM block")
	f("ed", string(b.rsaPEM), "an Ed25519 key is required")
	f("ed", privatePEM, "export the public key")
	f("rs", string(b.edPEM), "an RSA key is required")
	f("rs", string(publicPEM(t, small.Public())), "1024 bits")
	f("keys", string(b.secret), "no PEM block")
	f("keys", string(b.edPEM)+privatePEM, "key 2: the PEM block is a PRIVATE KEY")
	f("keys", "{", "not a JSON Web Key Set")
	f("keys", "{}", "no key in the set can verify tokens")
	f("keys", `{"keys":[{"kty":"oct","k":"c2hvcnQ"}]}`, "openssl rand")
	f("keys", `{"keys":[{"kty":"EC","crv":"P-256","kid":"a","x":"AA","y":"AA"}]}`, `key 1 (kid "a")`)
	f("keys", `{"keys":[{"kty":"EC","crv":"secp256k1"}]}`, "is not supported: use RSA")
	f("keys", `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"AA"}]}`, "length")
	f("keys", `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"AA","d":"AA"}]}`, "private")
	f("keys", `{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"}]}`, "at least 2048")
	f("keys", `{"keys":[{"kty":"RSA","n":"AQAB","e":"Ag"}]}`, "exponent")
	f("keys", `{"keys":[{"kty":"RSA","use":"enc"}]}`, "not a signing key")
	f("keys", `{"keys":[`+strings.Repeat("{},", keysMax)+`{}]}`, "more than 100")
}

func FuzzVerify(f *testing.F) {
	b := newBench(f)
	v := b.verifier(f, b.options())
	f.Add(b.sign(f, jwt.SigningMethodHS256, b.secret, b.good(nil)))
	f.Add(b.sign(f, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, b.good(nil)))
	f.Add("..")
	f.Add("e30.e30.e30")
	f.Add("eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOm51bGwsImV4cCI6MWU5OX0.AA")
	f.Fuzz(func(t *testing.T, token string) {
		id, err := v.Verify(token, 0)
		if err == nil {
			if len(id.Users) != 1 || id.Users[0] != "u-1" {
				t.Errorf("a token that nobody signed is taken: %+v", id)
			}
			return
		}
		if codeOf(id, err) == "" {
			t.Errorf("an error without code: %v", err)
		}
	})
}

// FuzzClaims: whatever a signed token says, those who rely on it get good names, few
// enough, and an end.
func FuzzClaims(f *testing.F) {
	b := newBench(f)
	v := b.verifier(f, b.options()).(*JWT)
	for _, claims := range []string{`"binds":["news","shop:*"]`, `"binds":null`, `"binds":"*"`, `"binds":[1]`, `"binds":["a\nb"]`, `"groups":[""],"logins":["*"]`,
		`"aud":["push",null],"iss":{}`, `"exp":-1`, `"exp":"9e99"`, `"nbf":1e400`, `"sub":["u"]`} {
		f.Add(claims)
	}
	f.Fuzz(func(t *testing.T, claims string) {
		m := map[string]any(b.good(nil))
		if json.Unmarshal([]byte("{"+claims+"}"), &m) != nil {
			return
		}
		id, err := v.identity(m, 1)
		if err != nil {
			if codeOf(id, err) == "untyped" {
				t.Errorf("an error without code: %v", err)
			}
			return
		}
		names := slices.Concat(id.Users, id.Groups, id.Logins, id.Binds)
		if len(names) > 1+3*GroupsMax || slices.ContainsFunc(names, func(n string) bool { return !push.GoodName(n, push.UserIDMax) }) {
			t.Errorf("%s: names %.200q", claims, names)
		}
		if _, said := m["binds"]; said != (id.Binds != nil) || !id.Expires.After(b.now) {
			t.Errorf("%s: %+v", claims, id)
		}
	})
}

func codeOf(_ Identity, err error) Code {
	var e *Error
	if err != nil && !errors.As(err, &e) {
		return "untyped"
	}
	if err == nil {
		return ""
	}
	return e.Code
}
