package auth

import (
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestRememberedSignatureIsNoPass(t *testing.T) {
	b := newBench(t)
	key := newEC(t)
	b.files.Store("set", jwks(t, map[string]any{"k": key}))
	v := b.verifier(t, fileOptions{Keys: "set", ReadFile: b.readFile, Now: func() time.Time { return b.now }})
	f := func(token string, want Code) {
		t.Helper()
		for range 2 {
			if got := codeOf(v.Verify(token, 0)); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
	issue := func(user string, lifetime time.Duration) string {
		return b.issue(t, jwt.SigningMethodES256, key, nil, map[string]any{"sub": user, "exp": b.now.Add(lifetime).Unix()})
	}
	brief, lasting := issue("ann", time.Minute), issue("ben", time.Hour)
	f(brief, "")
	f(lasting, "")
	f(lasting[:strings.LastIndex(lasting, ".")]+brief[strings.LastIndex(brief, "."):], CodeSignature)

	b.now = b.now.Add(2 * time.Minute)
	f(brief, CodeExpired)
	f(lasting, "")

	other := newEC(t)
	b.files.Store("set", jwks(t, map[string]any{"k": other}))
	f(b.issue(t, jwt.SigningMethodES256, other, nil, nil), "") // the node reads the file before it refuses a token
	f(lasting, CodeSignature)
}

func TestSignaturesAreForgotten(t *testing.T) {
	var s signatures
	keys, now := new([]Key), time.Now()
	s.add(keys, 1, 7, now)
	s.add(keys, 2, 7, now.Add(generationAge))
	if s.signer(keys, 1) != 7 || s.signer(keys, 2) != 7 || s.signer(keys, 3) != 0 || s.signer(new([]Key), 1) != 0 {
		t.Errorf("after one generation: %v and %v", s.before, s.current)
	}
	if s.add(keys, 3, 7, now.Add(2*generationAge)); s.signer(keys, 1) != 0 || s.signer(keys, 2) != 7 {
		t.Errorf("after two generations: %v and %v", s.before, s.current)
	}
}
