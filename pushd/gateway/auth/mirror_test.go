package auth

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/security/keykind"
)

func TestOnlyAShadowVerifiesASpecimen(t *testing.T) {
	f := func(shadow bool, kind string, want uint64) {
		t.Helper()
		v := ForOpenShadow()
		v.Shadow = shadow
		claims := jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix(), teewire.KeyClaim: kind}
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(teewire.OpenSecret))
		_, err := v.Verify(token, 0)
		var w teewire.Work
		v.AddWork(&w)
		if err != nil || w != (teewire.Work{Tokens: 1, Signatures: want, TokenKey: keykind.Secret, TokenBytes: len(token)}) {
			t.Errorf("%s: %+v, %v", kind, w, err)
		}
	}
	f(true, "RSA-2048", 1)
	f(true, "P-384", 1)
	f(true, "Ed25519", 1)
	f(true, "RSA-999999", 0)
	f(false, "RSA-2048", 0)
}
