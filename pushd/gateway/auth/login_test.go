package auth

import (
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/push"
)

func TestSIDNamesTheLogin(t *testing.T) {
	b := newBench(t)
	f := func(mapping string, edits jwt.MapClaims, want push.Login) {
		t.Helper()
		o := b.options()
		o.Claims = strings.Fields(mapping)
		id, err := b.verifier(t, o).Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(edits)), 0)
		if err != nil || id.Login != want {
			t.Errorf("%v: got %x, %v, want %x", edits, id.Login, err, want)
		}
	}
	f("", jwt.MapClaims{"sid": "abc"}, 0xba7816bf8f01cfea) // nodes of different releases must agree on it
	f("", jwt.MapClaims{"sid": 12345678}, push.LoginOf("12345678"))
	f("", jwt.MapClaims{"sid": []string{"abc"}}, 0)
	f("", jwt.MapClaims{}, 0)
	f("sid=session.id", jwt.MapClaims{"sid": "other", "session": map[string]any{"id": "abc"}}, push.LoginOf("abc"))
}
