//go:build integration

package drive

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A shadow that asks for tokens gets tokens.
func TestTokens(t *testing.T) {
	secret := []byte(rand.Text() + rand.Text())
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	token := Signer{Secret: secret}.Sign
	n := shadow(t, func(c *testnode.Config) { c.Auth, c.JWT.HS256SecretFile = "jwt", file })
	f := newFeed(t)
	d := drive(t, n, f, nil, Options{Token: token, Amplify: 2})
	f.open(teewire.Open{Conn: 1, Users: []string{"a", "b"}, Groups: []string{"g"}})
	f.open(teewire.Open{Conn: 2, Users: []string{"c"}, Groups: []string{"h"}, Proto: push.ProtoSSE})
	f.in(1, `{"type":"login","user":"d"}`)
	f.in(1, `{"type":"bind","group":"subscribed"}`)
	n.Eventually("users and groups", func(s *pushdapi.Stats) bool { return s.Users == 8 && s.Groups == 3 })
	for _, name := range []string{"a", "b", "c", "d", "a~2", "b~2", "c~2", "d~2"} {
		if len(user(t, n, name).Sessions) != 1 {
			t.Errorf("%s is not there", name)
		}
	}
	if c := d.finish(); dropped(&c) != 0 {
		t.Errorf("counts %+v", c)
	}
}
