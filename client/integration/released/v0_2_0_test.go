//go:build integration

// Programs that were written for release 0.2.0. Never change this file.

package released

import (
	"testing"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/publish"
)

func TestRelease020(t *testing.T) {
	runPrograms(t, programs{
		"each process gets the stored messages after its position": func(g *gateway) {
			pos, want := "", []string{"1", "2", "3"}
			for i := range want {
				g.send(publish.Message{User: g.user, Class: "stored", Data: i + 1})
				c := client.New(g.url, client.Options{Pos: pos, OnMessage: g.onMessage})
				stop := g.run(c)
				g.expect(want[:i+1]...)
				stop()
				pos = c.Pos()
			}
		},
		"a bound group reaches the client's handler in order": func(g *gateway) {
			c := client.New(g.url, client.Options{OnMessage: g.onMessage, OnGap: g.onGap})
			g.run(c)
			g.check(c.Bind(g.Context(), g.group))
			for data := range 3 {
				g.check(g.publisher.Queue(g.Context(), publish.Message{Group: g.group, Data: data}, nil))
			}
			g.check(g.publisher.Flush(g.Context()))
			g.expect("0", "1", "2")
		},
	})
}
