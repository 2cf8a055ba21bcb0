//go:build integration

package integration

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestSignWithFleetKey(t *testing.T) {
	private, _ := pki.NewKey()
	key, err := jwt.ParseECPrivateKeyFromPEM([]byte(private))
	if err != nil {
		t.Fatal(err)
	}
	token, _ := backend.SignToken([]byte(private), backend.Claims{User: "ann", TTL: time.Hour})
	if _, err := jwt.Parse(token, func(*jwt.Token) (any, error) { return key.Public(), nil }); err != nil {
		t.Fatal(err)
	}
}

func TestViewsBesideAHangingToken(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["groups.history"] = 1, "room" })
	send := func(group, class, data string) {
		if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: group, Class: class, Data: []byte(data)}); err != nil {
			t.Fatal(err)
		}
	}
	send("room", "stored", "1")
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	c.Subscribe("slow", client.SubscriptionOptions{Pos: "0123456789abcdef", Token: func(context.Context) (string, error) {
		<-t.Context().Done()
		return "", nil
	}})
	var r recorder
	options := r.options("")
	options.History = true
	room := c.Subscribe("room", options)
	var text atomic.Value
	c.StreamText("answer", client.TextOptions{
		Load:   func(context.Context) (string, error) { return "é", nil },
		OnText: func(_ context.Context, s string) error { text.Store(s); return nil },
	})
	run(t, c)
	until(t, "the earlier state", func() bool { return text.Load() == "é" && len(r.all()) > 0 })
	send("answer", "normal", `{"at":1,"text":"!"}`)
	send("room", "stored", "2")
	until(t, "the live messages", func() bool { return text.Load() == "é!" && len(r.all()) > 1 })
	page, err := room.History(t.Context(), 0)
	if err != nil || len(page.Messages) == 0 || page.Messages[0].Time == 0 {
		t.Fatalf("got %+v, %v, want messages with a time", page, err)
	}
	if _, err := backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{}).RemoveMember(t.Context(), "room", "ann"); err != nil {
		t.Fatal(err)
	}
	until(t, "the removal", func() bool { return slices.Contains(r.all(), "removed") })
	same(t, r.all(), "1", "2", "removed")
}

func TestResumedRoomGetsItsStoredMessages(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Fleet.Inbox, c.Knobs["groups.history"], c.Knobs["groups.public"] = 1, "room:*", "room:*"
	})
	f := func(query, group string, want ...string) {
		t.Helper()
		store := func(data string) {
			if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: group, Class: "stored", Data: []byte(data)}); err != nil {
				t.Fatal(err)
			}
		}
		var r recorder
		visit := func(pos, data string) string {
			c := client.New("http://"+n.Client()+"/connect?"+query, client.Options{})
			room := c.Subscribe(group, r.options(pos))
			stop, _ := run(t, c)
			if err := room.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
			store(data)
			until(t, "the live message", func() bool { return slices.Contains(r.all(), data) && room.Pos() != "" })
			stop()
			return room.Pos()
		}
		pos := visit("", "1")
		store("2")
		visit(pos, "3")
		same(t, r.all(), want...)
	}
	f("user=ann", "room:1", "1", "2", "3")
	f("guest=1", "room:2", "1", "2", "3")
}

func TestFirstViewOfAnAssignedGroupGetsTheLastValue(t *testing.T) {
	n := testnode.Start(t, func(*testnode.Config) {})
	if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "team", Retain: true, Data: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	var all, view recorder
	c := client.New("http://"+n.Client()+"/connect?user=ann&group=team", client.Options{OnMessage: all.options("").OnMessage})
	run(t, c)
	until(t, "the login's value", func() bool { return len(all.all()) > 0 })
	c.Subscribe("team", view.options(""))
	until(t, "the view's value", func() bool { return slices.Contains(view.all(), "1") })
}

func TestPresenceRoomResumesWithoutAGap(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Presence = []string{"room"} })
	var r recorder
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{OnGap: r.options("").OnGap})
	pos := ""
	run(t, c)
	for _, data := range []string{"1", "2"} {
		room := c.Subscribe("room", r.options(pos))
		if err := room.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		until(t, "a position", func() bool { return room.Pos() != "" })
		before := room.Pos()
		if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(data)}); err != nil {
			t.Fatal(err)
		}
		until(t, "the message", func() bool { return room.Pos() != before })
		room.Close()
		pos = room.Pos()
	}
	same(t, r.all(), "1", "2")
}

func TestUnfinishedFirstLineOfTheHistoryComesAgain(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["groups.history"] = 1, "room" })
	if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "room", Class: "stored", Data: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	url := "http://" + n.Client() + "/connect?user=ann"
	first, second := client.New(url, client.Options{}), client.New(url, client.Options{})
	fail := func(context.Context, client.Message) error { return io.ErrClosedPipe }
	room := first.Subscribe("room", client.SubscriptionOptions{History: true, OnMessage: fail})
	if err := first.Run(t.Context()); !errors.Is(err, io.ErrClosedPipe) {
		t.Fatal(err)
	}
	var r recorder
	second.Subscribe("room", r.options(room.Pos()))
	run(t, second)
	until(t, "the line and the gap for ordinary messages", func() bool { return len(r.all()) > 1 })
	same(t, r.all(), "1", "groups")
}
