package auth

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/security/keykind"
)

// Both must take the same time.
func BenchmarkRSASpecimen(b *testing.B) {
	private, _ := keykind.Generate("RSA-2048")
	key, _ := newKey("", private.Public())
	signature, _ := jwt.SigningMethodRS256.Sign(specimenText, private)
	b.Run("real", func(b *testing.B) {
		for b.Loop() {
			key.signed("RS256", specimenText, signature)
		}
	})
	b.Run("specimen", func(b *testing.B) {
		v := ForOpenShadow()
		for b.Loop() {
			v.verifySpecimen("RSA-2048")
		}
	})
}
