//go:build integration

package pusher_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// The tests in this file show that a Pusher connection is an ordinary connection.

func (r *rig) send(m pushdapi.Send) {
	r.t.Helper()
	send := r.API.Send
	if m.User+m.Group == "" {
		send = r.API.Broadcast
	}
	if _, err := send(r.t.Context(), m); err != nil {
		r.t.Fatal(err)
	}
}

func TestOwnAPIReachesOnlyTheApplicationsClients(t *testing.T) {
	r := start(t, shop, nil)
	guest, ann := r.connect().join("a"), r.connect().signIn("ann").join("a")
	for _, group := range []string{"chat:a", "a"} {
		if moved, err := r.API.AddMember(t.Context(), group, "shop:ann"); err != nil || moved.Connections != 1 {
			t.Fatal(moved, err)
		}
		r.send(pushdapi.Send{Group: group, Data: []byte(`"of another application"`)})
	}
	r.send(pushdapi.Send{Event: "all", Data: []byte(`1`)})
	r.send(pushdapi.Send{User: "shop:ann", ID: "m1", Data: []byte(`{"n":2}`)})
	r.send(pushdapi.Send{Group: "shop:a", Event: "end", Data: []byte(`"3"`)})
	guest.expect("end a 3")
	ann.expect("all  1", `message #server-to-user-ann {"n":2}`, "end a 3")

	eventually(t, "the history has the message", func() bool {
		found, err := r.API.SearchHistory(t.Context(), pushdapi.HistoryQuery{ID: "m1"})
		return err == nil && slices.ContainsFunc(found.Nodes[0].Events, func(e pushdapi.HistoryEvent) bool { return e.Event == pushdapi.EventWritten })
	})
	r.Eventually("the translations are released", func(s *pushdapi.Stats) bool { return s.Memory.MessageBytes == 0 && s.Apps[0].Connections == 2 })
	if _, err := r.API.KickUser(t.Context(), "shop:ann"); err != nil {
		t.Fatal(err)
	}
	ann.expect(errorBefore4009, "close 4009")
}

func TestStoredMessagesComeOnlyLive(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Fleet.Inbox = 1 })
	r.Eventually("the store is open", func(*pushdapi.Stats) bool {
		result, err := r.API.Send(t.Context(), pushdapi.Send{User: "shop:ann", Class: "stored", Data: []byte(`"before"`)})
		return err == nil && result.Stored == 1
	})
	bob := r.connect().signIn("bob")
	r.send(pushdapi.Send{User: "shop:bob", Class: "stored", Data: []byte(`1`)})
	bob.expect("message #server-to-user-bob 1") // so the node has read past the earlier message
	ann := r.connect().signIn("ann").join("a")
	r.send(pushdapi.Send{User: "shop:ann", Class: "stored", Data: []byte(`2`)})
	ann.expect("message #server-to-user-ann 2")
	r.send(pushdapi.Send{Group: "shop:a", Class: "stored", Data: []byte(`3`)})
	ann.expect("message a 3")
}

func TestASlowClientShowsInTopAndGetsAGap(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["queue.messages_max"] = "16" })
	c := r.connect().join("a")
	id, _ := pusher.ParseSocketID(c.id)
	large := strings.Repeat("x", 60_000)
	r.Eventually("the queue overflows", func(s *pushdapi.Stats) bool {
		for range 20 {
			r.trigger("a", "large", large)
		}
		return s.Apps[0].Dropped > 0
	})
	eventually(t, "top lists the connection", func() bool {
		top, err := r.API.Top(t.Context(), pushdapi.TopQuery{By: "queued"})
		return err == nil && len(top.Rows) == 1 && top.Rows[0].Conn == id.Handle.String() && top.Rows[0].Queued > 0
	})
	if watched, err := r.API.Watch(t.Context(), id.Handle.String(), 500*time.Millisecond); err != nil {
		t.Errorf("the evidence for pushctl why: %+v, %v", watched, err)
	}
	for got := c.next(); !matches(`pushfleet:gap  {"reason":"overflow","count":*}`, got); got = c.next() {
		if got != "large a "+large {
			t.Fatalf("got %.100s", got)
		}
	}
}

func TestTLSAndDrain(t *testing.T) {
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	trust.ServerName = "push.example"
	r := start(t, shop, func(c *testnode.Config) {
		c.Listen, c.ListenTLS, c.TLS.Certs, c.TLS.Keys = nil, []string{"127.0.0.1:0"}, []string{files.Cert}, []string{files.Key}
	})
	c, _ := dial(t, ws.Dialer{TLSConfig: trust}, "wss://"+r.Client()+"/app/k?protocol=7")
	c.greeted().join("a")
	r.trigger("a", "e", "x")
	c.expect("e a x")
	if _, err := r.API.Drain(t.Context(), pushdapi.DrainOrder{}); err != nil {
		t.Fatal(err)
	}
	c.expect("close 4200")
}

func TestATeeMirrorsNativeCommandsWithoutSignatures(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["tap.cpu_percent_max"] = "1000" })
	c := r.connect().join("a")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	stream, err := r.API.Tee(ctx, pushdapi.TeeQuery{Sample: 100, Redact: teewire.RedactOff})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	records := teewire.NewReader(teewire.NewStream(stream))
	expect := func(want string) {
		t.Helper()
		for got := ""; !matches(want, got); {
			switch kind, _, err := records.Next(); {
			case err != nil:
				t.Fatalf("no %s: %v", want, err)
			case kind == teewire.KindOpen:
				got = fmt.Sprint("open ", records.Open.Users, records.Open.Groups)
			case kind == teewire.KindIn:
				got = string(records.In.Data)
			case kind == teewire.KindPublish:
				got = fmt.Sprintf("publish %s %s", records.Publish.Group, records.Publish.Data)
			}
			if strings.Contains(got, "k:") {
				t.Errorf("a signature is mirrored: %s", got)
			}
		}
	}
	expect("open [shop:#*] [shop:a]")
	c.signIn("ann").join("private-b")
	expect(`{"type":"login","user":"shop:ann"}`)
	expect(`{"group":"shop:private-b","type":"bind"}`)
	r.trigger("private-b", "e", `{"n":1}`)
	expect(`publish shop:private-b {"n":1}`)
	r.connect()
	expect("open [shop:#*] []")
}
