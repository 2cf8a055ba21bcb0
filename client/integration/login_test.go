//go:build integration

package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A login ends on every node, also on one that starts later, and the user's other login continues.
func TestEndLogin(t *testing.T) {
	t.Parallel()
	keepers, secret := testkeeper.Start(t, 1, nil), secretFile(t, hookKey)
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
			c.Auth, c.JWT.HS256SecretFile = "jwt", secret
		})
	}
	open := func(n *testnode.Node, sid string, r *recorder) (ended chan error) {
		token := func(context.Context) (string, error) {
			return backend.SignToken([]byte(hookKey), backend.Claims{User: "ann", TTL: time.Hour, SID: sid})
		}
		_, ended = run(t, client.New("http://"+n.Client()+"/connect", client.Options{Token: token, OnMessage: r.options("").OnMessage}))
		return ended
	}
	kicked := func(ended chan error) *client.CloseError {
		t.Helper()
		until(t, "the end of the client", func() bool { return len(ended) > 0 })
		closed, ok := errors.AsType[*client.CloseError](<-ended)
		if !ok || closed.Code != 4001 {
			t.Fatalf("the client ended with %v", closed)
		}
		return closed
	}
	a, b := start("a"), start("b")
	api := backend.NewAPI("http://"+a.PrivateAddr(), publish.Options{})
	var laptop, phone recorder
	tabs := []chan error{open(a, "laptop/1", &laptop), open(b, "laptop/1", &laptop)}
	open(b, "phone", &phone)
	until(t, "three connections", func() bool {
		user, err := api.User(t.Context(), "ann")
		return err == nil && len(user.Sessions) == 1 && len(user.Elsewhere) == 1 && len(user.Elsewhere[0].Sessions) == 2
	})

	if _, err := api.EndLogin(t.Context(), "ann", "laptop/1", time.Hour); err != nil {
		t.Fatal(err)
	}
	for _, ended := range tabs {
		kicked(ended)
	}
	if closed := kicked(open(b, "laptop/1", &laptop)); !strings.Contains(closed.Reason, "ended the login") {
		t.Errorf("a new connection was refused with %v", closed)
	}
	kicked(open(start("c"), "laptop/1", &laptop))
	if _, err := a.API.Send(t.Context(), pushdapi.Send{User: "ann", Data: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	until(t, "the phone's message", func() bool { return slices.Contains(phone.all(), "1") })
	same(t, laptop.all())
}
