//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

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

func TestRestartAfterADeletionOfAllKeepsTheLaterLines(t *testing.T) {
	for _, newest := range []int{0, 30} {
		n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["groups.history"] = 1, "room" })
		p, api := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{}), backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
		var seen calls
		say := func(id string) {
			if _, err := p.Send(t.Context(), publish.Message{Group: "room", Class: "stored", ID: id, Data: 0}); err != nil {
				t.Fatal(err)
			}
		}
		// since returns the lines that follow the last deletion, once it has come and they include one.
		since := func(deletions int, id string) (lines []string) {
			until(t, id, func() bool {
				seen.mu.Lock()
				defer seen.mu.Unlock()
				parts := strings.Split(strings.Join(seen.seen, " "), "-")
				lines = strings.Fields(parts[len(parts)-1])
				return len(parts) > deletions && slices.Contains(lines, id)
			})
			return lines
		}
		open := func(pos, roomPos string) (*client.Client, *client.Subscription) {
			c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{Pos: pos})
			room := c.Subscribe("room", seen.handlers(client.SubscriptionOptions{Newest: newest, Pos: roomPos}))
			run(t, c)
			return c, room
		}
		c, room := open("", "")
		until(t, "a position", func() bool { return room.Pos() != "" && !strings.HasPrefix(room.Pos(), "~") })
		say("a")
		since(0, "a")
		pos, roomPos := c.Pos(), room.Pos()
		room.Close()
		if _, err := api.Delete(t.Context(), backend.Deletion{Group: "room", All: true}); err != nil {
			t.Fatal(err)
		}
		deleted := time.Now()
		until(t, "a later millisecond", func() bool { return time.Since(deleted) > time.Millisecond })
		say("b")
		open(pos, roomPos)
		since(1, "b")
		say("c")
		if lines := since(1, "c"); !slices.Contains(lines, "b") {
			t.Errorf("with Newest %d, the calls are %q", newest, seen.seen)
		}
	}
}

func TestAHistoryWithAPositionUpdatesTheSavedLines(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["groups.history"] = 1, "room" })
	p, api := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{}), backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	say := func(ids ...string) {
		for _, id := range ids {
			must(p.Send(t.Context(), publish.Message{Group: "room", Class: "stored", ID: id, Data: 0}))
		}
	}
	open := func(o client.SubscriptionOptions) (*calls, *client.Subscription) {
		c, seen := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{}), new(calls)
		room := c.Subscribe("room", seen.handlers(o))
		run(t, c)
		return seen, room
	}
	say("a", "b")
	seen, room := open(client.SubscriptionOptions{History: true})
	seen.expect(t, "a", "b")
	say("c")
	seen.expect(t, "a", "b", "c")
	until(t, "a position", func() bool { return !strings.Contains(room.Pos(), "history") })
	pos := room.Pos()

	must(api.Delete(t.Context(), backend.Deletion{Group: "room", ID: "b"}))
	must(p.Send(t.Context(), publish.Message{Group: "room", ID: "a", Replace: true, Data: 1}))
	say("d", "e", "f")
	seen, _ = open(client.SubscriptionOptions{Pos: pos, Newest: 1})
	seen.expect(t, "-b", "a=1", "c", "d", "e", "f")
	seen, _ = open(client.SubscriptionOptions{Pos: pos, History: true})
	seen.expect(t, "-b", "a=1", "c", "d", "e", "f")
}
