//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// calls records what a subscription's handlers get.
type calls struct {
	mu   sync.Mutex
	seen []string
}

func (c *calls) add(text string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = append(c.seen, text)
	return nil
}

func (c *calls) handlers(o client.SubscriptionOptions) client.SubscriptionOptions {
	o.OnMessage = func(_ context.Context, m client.Message) error {
		if m.Replaced {
			return c.add(fmt.Sprintf("%s=%s", m.ID, m.Data))
		}
		return c.add(m.ID)
	}
	o.OnDelete = func(_ context.Context, d client.Deletion) error { return c.add("-" + d.ID) }
	o.OnGap = func(context.Context, client.Gap) error { return c.add("gap") }
	return o
}

func (c *calls) expect(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	until(t, fmt.Sprint(want), func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		got = slices.Clone(c.seen)
		return len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestARoomBeginsWithItsNewestLinesAndFollowsChanges(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["groups.history"] = 1, "room" })
	p, api := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{}), backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		must(p.Send(t.Context(), publish.Message{Group: "room", Class: "stored", ID: id, Data: 0}))
	}
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	run(t, c)
	var open, returning calls
	room := c.Subscribe("room", open.handlers(client.SubscriptionOptions{Newest: 2}))
	open.expect(t, "d", "e")
	must(p.Send(t.Context(), publish.Message{Group: "room", Class: "stored", ID: "f", Data: 0}))
	open.expect(t, "d", "e", "f")
	leaving := c.Subscribe("room", new(calls).handlers(client.SubscriptionOptions{}))
	until(t, "a position", func() bool { return leaving.Pos() == room.Pos() })
	leaving.Close()

	must(p.Send(t.Context(), publish.Message{Group: "room", ID: "d", Replace: true, Data: 1}))
	open.expect(t, "d", "e", "f", "d=1")
	must(api.Delete(t.Context(), backend.Deletion{Group: "room", ID: "b"}))
	open.expect(t, "d", "e", "f", "d=1", "-b")
	c.Subscribe("room", returning.handlers(client.SubscriptionOptions{Pos: leaving.Pos()}))
	returning.expect(t, "d=1", "-b")

	newest, err := api.GroupMessagesBefore(t.Context(), "room", 0, 3)
	if err != nil || len(newest.Messages) != 3 || !newest.More || !newest.Messages[0].Replaced || newest.Messages[0].Time == 0 {
		t.Fatalf("the newest are %+v, %v", newest, err)
	}
	older, err := room.HistoryBefore(t.Context(), newest.Messages[0].Seq, 5)
	if err != nil || older.More || !slices.EqualFunc(older.Messages, []string{"a", "c"}, func(m client.StoredMessage, id string) bool { return m.ID == id }) {
		t.Errorf("the older ones are %+v, %v", older, err)
	}
	_, err = p.Send(t.Context(), publish.Message{Group: "room", ID: "b", Replace: true, Data: 1})
	if refusal, ok := errors.AsType[*publish.Error](err); !ok || refusal.Code != "not_found" {
		t.Errorf("the edit of a deleted message: %v", err)
	}
}
