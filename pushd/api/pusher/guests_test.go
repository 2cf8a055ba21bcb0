//go:build integration

package pusher_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestPublicChannelsCannotUseUpTheGroups(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["groups.max"] = "4" })
	c := r.connect().join("a").join("b").join("c")
	c.subscribe(fields{"channel": "d"})
	if got := c.next(); !strings.Contains(got, "groups.max") {
		t.Errorf("a fourth public channel: %s", got)
	}
	r.connect().join("a").join("private-d")
}

func TestEventOfAGuestHasASender(t *testing.T) {
	key, file := []byte(secret+secret), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, key, 0o600); err != nil {
		t.Fatal(err)
	}
	r := start(t, shop+"client_events = true\n", func(c *testnode.Config) { c.Auth, c.JWT.HS256SecretFile = "jwt", file })
	claims := jwt.MapClaims{"sub": "shop:ann", "groups": []string{"shop:private-a"}, "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	native := r.native("token=" + token)
	r.connect().join("private-a").send(fields{"event": "client-typing", "channel": "private-a", "data": fields{}})
	if got := native.readUntil("typing"); !strings.Contains(got, `"from":"shop:#`) {
		t.Errorf("the message looks like the back end's: %s", got)
	}
}

func TestPublicChannelsAreClosedBesideNativeTokens(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile = "jwt", tempFile(t, tokenSecret)
		c.Knobs["groups.public"] = "shop:news"
	})
	c := r.connect().join("news").join("private-a")
	c.subscribe(fields{"channel": "staff"})
	if got := c.next(); !strings.Contains(got, "groups.public") {
		t.Errorf("a subscription to a native group: %s", got)
	}
	signedOnly := r.connect().join("private-a")
	if _, err := r.API.SetKnob(t.Context(), "groups.public", pushdapi.KnobSet{Value: "none"}); err != nil {
		t.Fatal(err)
	}
	r.Eventually("the public subscriber is closed", func(s *pushdapi.Stats) bool { return s.Connections.Total == 1 })
	signedOnly.join("private-b")
}
