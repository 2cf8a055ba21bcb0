//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestManyRoomsOutlastACutAndAWrongKey(t *testing.T) {
	t.Parallel()
	const secret = "a secret of this test, long enough"
	n := testnode.Start(t, func(c *testnode.Config) { c.Auth, c.JWT.HS256SecretFile = "jwt", secretFile(t, secret) })
	wire := testnode.NewWire(t, n.Client(), nil)
	var wrongLogin, wrongRooms, loginRefused, roomRefused atomic.Bool
	key := func(wrong *atomic.Bool) []byte {
		if wrong.Load() {
			return []byte("a key that the node does not have yet")
		}
		return []byte(secret)
	}
	c := connect(t, "http://"+wire.Addr().String()+"/connect", client.Options{
		Token: func(context.Context) (string, error) {
			return backend.SignToken(key(&wrongLogin), backend.Claims{User: "ann", TTL: time.Hour})
		},
		OnError: func(err error) {
			if _, ok := errors.AsType[*client.CloseError](err); ok {
				loginRefused.Store(true)
			} else if _, ok := errors.AsType[*client.Error](err); ok {
				roomRefused.Store(true)
			}
		},
	})
	rooms := make([]recorder, 200)
	var groups []string
	for i := range rooms {
		group, o := fmt.Sprint("room:3f2b8c1e-7a54-4d09-9c1f-5e6d7a8b9", i), rooms[i].options("")
		o.Token = func(context.Context) (string, error) {
			return backend.SignSubscriptionToken(key(&wrongRooms), backend.SubscriptionClaims{User: "ann", Group: group, TTL: 10 * time.Minute})
		}
		if err := c.Subscribe(group, o).Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		groups = append(groups, group)
	}
	p := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{})
	send := func(data int) {
		t.Helper()
		if _, err := p.Send(t.Context(), publish.Message{Groups: groups, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	arrived := func(data string) bool {
		for i := range rooms {
			if !slices.Contains(rooms[i].all(), data) {
				return false
			}
		}
		return true
	}
	send(1)
	until(t, "all rooms have the first message", func() bool { return arrived("1") })
	wire.Lead("")
	send(2)
	wire.Lead(n.Client())
	until(t, "all rooms have resumed", func() bool { return arrived("2") })
	for i := range rooms {
		same(t, rooms[i].all(), "1", "2")
	}

	wrongLogin.Store(true)
	wrongRooms.Store(true)
	if _, err := backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{}).RevokeTokens(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	until(t, "the login is refused", loginRefused.Load)
	wrongLogin.Store(false)
	until(t, "the rooms are refused", roomRefused.Load)
	wrongRooms.Store(false)
	until(t, "all rooms are joined again", func() bool {
		for i := range rooms {
			if len(rooms[i].all()) < 3 { // the gap
				return false
			}
		}
		return true
	})
	send(3)
	until(t, "all rooms work", func() bool { return arrived("3") })
}
