//go:build integration

package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// loginStatus returns the status of a poll with a token.
func loginStatus(t *testing.T, n *testnode.Node, token string) int {
	t.Helper()
	r, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.Client()+"/connect?poll=1&token="+token, nil)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

func backEnd(n *testnode.Node) *backend.API {
	return backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
}

func tokenOf(c backend.Claims) string {
	c.TTL = time.Hour
	token, _ := backend.SignToken([]byte(roomSecret), c)
	return token
}

func withSecret(t *testing.T, c *testnode.Config) {
	c.Auth, c.JWT.HS256SecretFile = "jwt", filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(c.JWT.HS256SecretFile, []byte(roomSecret), 0o600); err != nil {
		t.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestRevocationsOutlastRestartsAndReachANodeThatWasDown(t *testing.T) {
	t.Parallel()
	keepers, dirs := testkeeper.Start(t, 1, nil), map[string]string{"a": t.TempDir(), "b": t.TempDir()}
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			withSecret(t, c)
			c.NodeName, c.StateDir, c.Keeper.Addresses, c.Fleet.Listen = name, dirs[name], keepers.Addresses(), "127.0.0.1:0"
		})
	}
	banned, out, changed := tokenOf(backend.Claims{User: "banned"}), tokenOf(backend.Claims{User: "out", SID: "s"}), tokenOf(backend.Claims{User: "changed"})
	a := start("a")
	api, ctx := backEnd(a), t.Context()
	if err := errors.Join(errorOf(api.Ban(ctx, "banned", time.Hour)), errorOf(api.EndLogin(ctx, "out", "s", time.Hour)), errorOf(api.RevokeTokens(ctx, "changed"))); err != nil {
		t.Fatal(err)
	}
	f := func(n *testnode.Node) {
		t.Helper()
		got := []int{loginStatus(t, n, banned), loginStatus(t, n, out), loginStatus(t, n, changed), loginStatus(t, n, tokenOf(backend.Claims{User: "changed"}))}
		if want := []int{403, 403, 401, 200}; !slices.Equal(got, want) {
			t.Errorf("%s responds with %v, want %v", n.Name(), got, want)
		}
	}
	f(a)
	a.Stop()
	a = start("a")
	f(a)
	b := start("b")
	waitFor(t, "b has the revocations", func() bool {
		return loginStatus(t, b, changed) == 401 && loginStatus(t, b, out) == 403 && loginStatus(t, b, banned) == 403
	})
	a.Stop()
	b.Stop()
	b = start("b")
	f(b)
	if u, err := backEnd(b).User(ctx, "changed"); err != nil || len(u.Revocations) != 1 || u.Revocations[0].Kind != "tokens" {
		t.Errorf("the user is shown as %+v, %v", u, err)
	}
	if _, err := backEnd(b).RestoreTokens(ctx, "changed"); err != nil || loginStatus(t, b, changed) != 200 {
		t.Errorf("the revocation is not lifted: %v", err)
	}
	waitFor(t, "the timeline has the call", func() bool {
		text, _ := os.ReadFile(filepath.Join(dirs["b"], timeline.FileName))
		return strings.Contains(string(text), "lifted a revocation of tokens")
	})
}

func TestRemovalEndsTheFollowAndAFollowLiftsIt(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	api, ctx := backEnd(n), t.Context()
	old := signed(claims{"join": "room", "for": "ann", "iat": time.Now().Unix() - 1})
	if err := errors.Join(errorOf(api.Follow(ctx, "ann", "room")), errorOf(api.RemoveMember(ctx, "room", "ann"))); err != nil {
		t.Fatal(err)
	}
	if groups, err := api.Follows(ctx, "ann"); err != nil || len(groups) > 0 {
		t.Errorf("ann follows %q, %v", groups, err)
	}
	ann := visit(t, n, claims{"sub": "ann"})
	ann.ask(`"removed"`, `"type":"bind","group":"room","token":%q`, old)
	if _, err := api.LiftRemoval(ctx, "room", "ann"); err != nil {
		t.Fatal(err)
	}
	ann.ask(`"ok"`, `"type":"bind","group":"room","token":%q`, old)
	if _, err := api.RemoveMember(ctx, "room", "ann"); err != nil {
		t.Fatal(err)
	}
	invitation, _ := backend.SignSubscriptionToken([]byte(roomSecret), backend.SubscriptionClaims{User: "ann", Group: "room"})
	ann.ask(`"ok"`, `"type":"bind","group":"room","token":%q`, invitation)

	if err := errors.Join(errorOf(api.RemoveMember(ctx, "room", "ann")), errorOf(api.Follow(ctx, "ann", "room"))); err != nil {
		t.Fatal(err)
	}
	storeToGroup(t, n, "room", "welcome back")
	visit(t, n, claims{"sub": "ann"}).await("welcome back")
}

func TestLibraryResumesWithNewRights(t *testing.T) {
	t.Parallel()
	n := startWithTokens(t, withInbox)
	var expelled atomic.Bool
	events := make(chan string, 100)
	expect := func(want ...string) {
		t.Helper()
		got := make([]string, len(want))
		for i := range got {
			select {
			case got[i] = <-events:
			case <-time.After(time.Minute):
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	c := client.New("http://"+n.Client()+"/connect", client.Options{
		Token: func(context.Context) (string, error) {
			if expelled.Load() {
				return tokenOf(backend.Claims{User: "ann", Groups: []string{"news"}}), nil
			}
			return tokenOf(backend.Claims{User: "ann", Groups: []string{"news", "acme:news"}, Binds: []string{"acme:*"}}), nil
		},
		OnMessage: func(_ context.Context, m client.Message) error {
			events <- m.Group + " " + string(m.Data)
			return nil
		},
		OnGap: func(_ context.Context, g client.Gap) error {
			events <- fmt.Sprint(g.Reason, g.Groups)
			return nil
		},
	})
	go c.Run(t.Context()) // ends with the test
	room := c.Subscribe("room", client.SubscriptionOptions{Token: func(context.Context) (string, error) {
		return backend.SignSubscriptionToken([]byte(roomSecret), backend.SubscriptionClaims{User: "ann", Group: "room"})
	}})
	if err := errors.Join(c.Bind(t.Context(), "acme:doc"), room.Ready(t.Context())); err != nil {
		t.Fatal(err)
	}
	send := func(data string) {
		for _, group := range []string{"acme:doc", "acme:news", "news", "room"} {
			if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: group, Data: []byte(data)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	send("1")
	expect("acme:doc 1", "acme:news 1", "news 1", "room 1")
	expelled.Store(true)
	if k, err := backEnd(n).RevokeTokens(t.Context(), "ann"); err != nil || k.Kicked != 1 {
		t.Fatal(k, err)
	}
	expect("removed[acme:doc]", "removed[acme:news]")
	if err := room.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	send("2")
	expect("news 2", "room 2")
}

func TestRemovedKeyClosesItsConnections(t *testing.T) {
	t.Parallel()
	var file string
	n := testnode.Start(t, func(c *testnode.Config) {
		withSecret(t, c)
		file = c.JWT.HS256SecretFile
	})
	ann := resumeAs(t, n, "ann", "")
	waitFor(t, "ann is connected", func() bool {
		u, err := n.API.User(t.Context(), "ann")
		return err == nil && u.Online
	})
	if err := errors.Join(os.WriteFile(file+".new", []byte(strings.Repeat("n", 40)), 0o600), os.Rename(file+".new", file)); err != nil {
		t.Fatal(err)
	}
	ann.nextMessage(`"type":"close","code":4201`)
}
