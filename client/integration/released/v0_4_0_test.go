//go:build integration

// Programs that were written for release 0.4.0. Never change this file.

package released

import (
	"testing"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
)

func TestRelease040(t *testing.T) {
	runPrograms(t, programs{
		"the user's messages wait for a client that has a handler": func(g *gateway) {
			first := client.New(g.url, client.Options{})
			stop := g.run(first)
			g.check(first.Subscribe(g.group, client.SubscriptionOptions{OnMessage: g.onMessage}).Ready(g.Context()))
			g.send(publish.Message{User: g.user, Data: 2})
			g.send(publish.Message{User: g.user, Class: "stored", Data: 3})
			g.send(publish.Message{Group: g.group, Class: "stored", Data: 1})
			g.expect("1")
			stop()
			g.run(client.New(g.url, client.Options{Pos: first.Pos(), OnMessage: g.onMessage}))
			g.await("2")
			g.await("3")
		},
		"a room that has missed a stored line gets a gap": func(g *gateway) {
			first, second := client.New(g.url, client.Options{}), client.New(g.url, client.Options{})
			room := first.Subscribe(g.group, client.SubscriptionOptions{OnMessage: g.onMessage})
			stop := g.run(first)
			g.check(room.Ready(g.Context()))
			g.send(publish.Message{Group: g.group, Data: 1})
			g.expect("1")
			stop()
			g.send(publish.Message{Group: g.group, Class: "stored", Data: 2})
			second.Subscribe(g.group, client.SubscriptionOptions{Pos: room.Pos(), OnMessage: g.onMessage, OnGap: g.onGap})
			g.run(second)
			g.await("groups")
		},
		"a new subscription replaces the one that a removal has ended": func(g *gateway) {
			c, api := client.New(g.url, client.Options{}), backend.NewAPI(g.api, publish.Options{})
			options := client.SubscriptionOptions{OnMessage: g.onMessage, OnGap: g.onGap}
			g.run(c)
			g.check(c.Subscribe(g.group, options).Ready(g.Context()))
			_, err := api.RemoveMember(g.Context(), g.group, g.user)
			g.check(err)
			g.expect("removed")
			_, err = api.AddMember(g.Context(), g.group, g.user)
			g.check(err)
			g.check(c.Subscribe(g.group, options).Ready(g.Context()))
			g.send(publish.Message{Group: g.group, Data: 1})
			g.send(publish.Message{Group: g.group, Data: 2})
			g.expect("removed", "1", "2")
		},
		"a room with history shows the stored lines first": func(g *gateway) {
			group := "room:" + g.group
			g.send(publish.Message{Group: group, Class: "stored", Data: 1})
			c := client.New(g.url, client.Options{Concurrent: true})
			c.Subscribe(group, client.SubscriptionOptions{History: true, OnMessage: g.onMessage, OnGap: g.onGap})
			g.run(c)
			g.expect("1")
			g.send(publish.Message{Group: group, Class: "stored", Data: 2})
			g.expect("1", "2")
		},
	})
}
