//go:build integration

// Programs that were written for release 0.3.0. Never change this file.

package released

import (
	"context"
	"testing"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
)

func TestRelease030(t *testing.T) {
	runPrograms(t, programs{
		"a restart with a room's position has no gap": func(g *gateway) {
			pos, want := "", []string{"1", "2", "3"}
			for i := range want {
				c := client.New(g.url, client.Options{})
				room := c.Subscribe(g.group, client.SubscriptionOptions{Pos: pos, OnMessage: g.onMessage, OnGap: g.onGap})
				stop := g.run(c)
				g.check(room.Ready(g.Context()))
				g.send(publish.Message{Group: g.group, Data: i + 1})
				g.expect(want[:i+1]...)
				stop()
				pos = room.Pos()
			}
		},
		"a client with only a room handler sees each line once": func(g *gateway) {
			_, err := backend.NewAPI(g.api, publish.Options{}).Follow(g.Context(), g.user, g.group)
			g.check(err)
			pos, want := "", []string{"1", "2", "3"}
			for i, other := range []string{"normal", "stored", "normal"} {
				c := client.New(g.url, client.Options{Pos: pos})
				room := c.Subscribe(g.group, client.SubscriptionOptions{OnMessage: g.onMessage})
				stop := g.run(c)
				g.check(room.Ready(g.Context()))
				g.send(publish.Message{User: g.user, Class: other, Data: "for another program"})
				g.send(publish.Message{Group: g.group, Class: "stored", Data: i + 1})
				g.expect(want[:i+1]...)
				stop()
				pos = c.Pos()
			}
		},
		"a member who is removed and added again gets messages": func(g *gateway) {
			c, api := client.New(g.url, client.Options{}), backend.NewAPI(g.api, publish.Options{})
			g.run(c)
			g.check(c.Subscribe(g.group, client.SubscriptionOptions{OnMessage: g.onMessage}).Ready(g.Context()))
			_, err := api.RemoveMember(g.Context(), g.group, g.user)
			g.check(err)
			g.send(publish.Message{Group: g.group, Data: "for members"})
			_, err = api.AddMember(g.Context(), g.group, g.user)
			g.check(err)
			g.send(publish.Message{Group: g.group, Data: 1})
			g.expect("1")
		},
		"a room has a member list": func(g *gateway) {
			c := client.New(g.url, client.Options{})
			c.Subscribe("room:"+g.group, client.SubscriptionOptions{OnMembers: func(_ context.Context, m client.Members) error {
				return g.note(m.List[0].User)
			}})
			g.run(c)
			g.expect(g.user)
		},
	})
}
