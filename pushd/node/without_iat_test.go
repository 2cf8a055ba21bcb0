//go:build integration

package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestTokenWithoutIATIsAProblem(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(roomSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startConfigured(t, func(cfg *testnode.Config) { cfg.Auth, cfg.JWT.HS256SecretFile = "jwt", file })
	for _, token := range []claims{{"sub": "ann", "iat": time.Now().Unix()}, {"sub": "bob"}} {
		if got := c.status("token=" + signed(token)); got != 200 {
			t.Fatalf("%v: status %d", token, got)
		}
	}
	wantProblem(t, c.Node, "tokens_without_iat", "1 client token without the claim iat", true)
}
