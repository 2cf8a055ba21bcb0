package auth

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestTokensWithoutIATCountUntilTheIssuersAddIt(t *testing.T) {
	b := newBench(t)
	v := b.verifier(t, b.options()).(*JWT)
	f := func(after time.Duration, edits jwt.MapClaims, want uint64) {
		t.Helper()
		b.now = b.now.Add(after)
		if edits["iat"] != nil {
			edits["iat"] = b.now.Unix()
		}
		token := b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(edits))
		_, _ = v.Verify(token, 0)
		_, _ = v.VerifySubscription(token, 0)
		if got := v.WithoutIAT(); got != want {
			t.Errorf("after %v and the claims %v: got %d, want %d", after, edits, got, want)
		}
	}
	f(0, jwt.MapClaims{"iat": true}, 0)
	f(0, jwt.MapClaims{"iat": nil, "exp": nil}, 0) // refused
	f(0, jwt.MapClaims{"iat": nil}, 1)
	f(0, jwt.MapClaims{"iat": nil, "sub": nil, "join": "room", "for": "ann", "exp": b.now.Add(time.Minute).Unix()}, 2)
	f(iatSettles-time.Second, jwt.MapClaims{"iat": true}, 2)
	f(time.Second, jwt.MapClaims{"iat": true, "exp": nil}, 2)
	f(0, jwt.MapClaims{"iat": true}, 0)
}
