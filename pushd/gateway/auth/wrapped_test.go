package auth

import (
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestAmbiguousSecretStaysButIsNotNewlyLoaded(t *testing.T) {
	b := newBench(t)
	o := b.options()
	wrapped := strings.Repeat("x+", 32) + "\n" + strings.Repeat("y+", 32)
	b.files.Store(o.HS256SecretFile, []byte(wrapped))
	v, err := NewJWT(o)
	if err != nil {
		t.Fatal(err)
	}
	b.files.Store(o.HS256SecretFile, []byte(strings.ToUpper(wrapped)))
	v.reread()
	if _, failing := v.State(); len(failing) != 1 || !strings.Contains(failing[0], "several secrets") {
		t.Errorf("the problems are %q", failing)
	}
	if _, err := v.Verify(b.sign(t, jwt.SigningMethodHS256, []byte(wrapped), b.good(nil)), 0); err != nil {
		t.Errorf("the secret in use: %v", err)
	}
	if _, err := ParseSharedSecret([]byte(wrapped)); err != nil {
		t.Errorf("a stored item: %v", err)
	}
}
