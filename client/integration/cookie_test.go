//go:build integration

package integration

import (
	"errors"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestCookiesAndGuests(t *testing.T) {
	const origin = "https://shop.example"
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.JWT.Cookie = "jwt", secretFile(t, hookKey), "push"
		c.CORSOrigins = []string{origin}
		c.Knobs["groups.public"] = "news"
	})
	address := &url.URL{Scheme: "http", Host: n.Client(), Path: "/connect"}

	t.Run("another user's cookie ends the client", func(t *testing.T) {
		jar, _ := cookiejar.New(nil)
		logIn := func(user string) {
			token, _ := backend.SignToken([]byte(hookKey), backend.Claims{User: user, TTL: time.Hour})
			jar.SetCookies(address, []*http.Cookie{{Name: "push", Value: token}})
		}
		logIn("ann")
		c := client.New(address.String(), client.Options{Jar: jar, Origin: origin})
		stop, _ := run(t, c)
		until(t, "the connection", func() bool { return c.ID() != "" })
		stop()
		logIn("ben")
		_, ended := run(t, c)
		until(t, "the end", func() bool { return len(ended) > 0 })
		err := <-ended
		if !errors.Is(err, client.ErrUserChanged) {
			t.Fatal(err)
		}
	})

	t.Run("a guest reads only public groups", func(t *testing.T) {
		c := connect(t, address.String()+"?guest=1", client.Options{})
		var r recorder
		if err := c.Subscribe("news", r.options("")).Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "news", Data: []byte("1")}); err != nil {
			t.Fatal(err)
		}
		until(t, "the message", func() bool { return len(r.all()) > 0 })
		same(t, r.all(), "1")
		err := c.Bind(t.Context(), "private")
		if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != "forbidden" {
			t.Errorf("got %v, want forbidden", err)
		}
	})
}
