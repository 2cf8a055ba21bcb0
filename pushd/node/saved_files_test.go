//go:build integration

package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestSecretsAndListsAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	inUTF16 := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	own, secret, binary := strings.Repeat("a", 32), strings.Repeat("b", 32), "\xff\xfe"+strings.Repeat("\n\x90", 16)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(inUTF16(own+"\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startConfigured(t, func(cfg *testnode.Config) { cfg.Auth, cfg.JWT.HS256SecretFile = "jwt", file })
	login := func(key string, want int) {
		t.Helper()
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(24 * time.Hour).Unix()}).SignedString([]byte(key))
		if got := c.status("token="+token, "X-Forwarded-For", "192.0.2.2"); got != want {
			t.Errorf("key %q: status %d, want %d", key, got, want)
		}
	}
	refused := func(item, content, cause string) {
		t.Helper()
		if err := c.try(item, content); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%q: %v, want %q", content, err, cause)
		}
	}
	login(own, 200)
	c.set("token_secret", binary)
	login(binary, 200)
	c.set("token_secret", "\ufeff"+secret)
	login(secret, 200)
	refused("token_secret", own+"\n"+secret, "more than one line")
	refused("token_secret", `{"keys":[{"kty":"RSA","n":"`+secret+`"}]}`, "key set")
	refused("deny", "192.0.2.1;192.0.2.2", "semicolon")
	c.set("deny", inUTF16("192.0.2.1 ; scanner\r192.0.2.2\r"))
	login(secret, 403)
}
