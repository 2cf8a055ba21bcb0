package auth

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/push"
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
	f("", jwt.MapClaims{"sid": 1<<53 + 1}, push.LoginOf("9007199254740993"))
	f("sid=session.id", jwt.MapClaims{"session": map[string]any{"id": uint64(1<<64 - 1)}}, push.LoginOf("18446744073709551615"))
	f("", jwt.MapClaims{"sid": json.Number("7.0")}, push.LoginOf("7"))
	f("", jwt.MapClaims{"sid": json.Number("1.5e3")}, push.LoginOf("1500"))
	f("", jwt.MapClaims{"sid": []string{"abc"}}, 0)
	f("", jwt.MapClaims{}, 0)
	f("sid=session.id", jwt.MapClaims{"sid": "other", "session": map[string]any{"id": "abc"}}, push.LoginOf("abc"))
}
