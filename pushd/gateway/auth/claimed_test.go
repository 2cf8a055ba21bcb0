package auth

import (
	"encoding/base64"
	"strings"
	"testing"
)

func FuzzClaimedUser(f *testing.F) {
	const ann = "e30.eyJzdWIiOiJhbm4ifQ.wrong"
	f.Add(ann)
	f.Add("..")
	f.Fuzz(func(t *testing.T, token string) {
		got := ClaimedUser(token)
		if token == ann && got != "ann" || len(got) > 3*claimedBytesMax {
			t.Errorf("got %q", got)
		}
	})
}

func TestLongTokenClaimsAUser(t *testing.T) {
	token := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"sub": "ann", "pad": "`+strings.Repeat("x", TokenMax)+`"}`))
	for _, end := range []int{len(token), 101, 102} {
		if got := ClaimedUser(token[:end]); got != "ann" {
			t.Errorf("%d bytes: got %q", end, got)
		}
	}
}
