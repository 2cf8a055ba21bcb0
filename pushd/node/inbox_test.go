//go:build integration

package node_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func withInbox(c *testnode.Config) { c.Fleet.Inbox = 1 }

// store sends messages that are to be kept.
func store(t *testing.T, n *testnode.Node, user string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		m := pushdapi.Send{User: user, Class: "stored", Data: []byte(fmt.Sprintf("%q", text))}
		if got, err := n.API.Send(t.Context(), m); err != nil || got.Stored != 1 {
			t.Fatalf("store %q: %+v, %v", text, got, err)
		}
	}
}

func TestStoredMessagesWaitForTheirUser(t *testing.T) {
	n := testnode.Start(t, withInbox)
	store(t, n, "u", "m1", "m2")
	c := read(t, n, "user=u&resume=1", 0)
	c.next("m1")
	c.next("m2")
	store(t, n, "u", "m3")
	c.next("m3")
	pos := c.pos()
	c.leave(n)
	store(t, n, "u", "m4")
	c = read(t, n, "user=u&resume=1&last="+pos, 0)
	c.next("m4")
	c.leave(n)
	c = read(t, n, "user=u", 0) // without a position: what was not acknowledged
	c.next("m4")
}

// What is stored on one node of a fleet comes to the user on another, who goes on there
// behind its position.
func TestStoredMessagesInAFleet(t *testing.T) {
	t.Parallel()
	for _, copies := range []int{1, 3} {
		t.Run(fmt.Sprint(copies, " copies"), func(t *testing.T) { testFleetInbox(t, copies, &testnode.NATS{}) })
	}
	t.Run("in a NATS elsewhere", func(t *testing.T) { testFleetInbox(t, 1, testnode.StartNATS(t)) })
}

func testFleetInbox(t *testing.T, copies int, elsewhere *testnode.NATS) {
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
			c.Fleet.NATS = elsewhere.URL
		})
	}
	a, b := start("a", copies), start("b", 0)
	for i := range copies - 1 {
		start(fmt.Sprint("copy", i), copies)
	}
	stores := func(n *testnode.Node) {
		waitFor(t, n.Name()+" knows the inbox", func() bool {
			got, err := n.API.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
			return err == nil && got.Stored == 1
		})
	}
	stores(a)
	store(t, a, "u", "m1")
	if elsewhere.URL != "" {
		elsewhere.Restart()
	}
	stores(a)
	stores(b)
	c := read(t, b, "user=u&resume=1", 0)
	c.next("m1")
	store(t, a, "u", "m2")
	c.next("m2")
	store(t, b, "u", "m3")
	c.next("m3")
	pos := c.pos()
	c.leave(b)
	store(t, b, "u", "m4")
	c = read(t, a, "user=u&resume=1&last="+pos, 0)
	if c.next("{"); !strings.Contains(c.body.Text(), "m4") { // what the other node says of its own may come first
		c.next("m4")
	}
	for i := range 50 { // who comes right after a message has it
		user := fmt.Sprint("late", i)
		store(t, a, user, "now")
		read(t, b, "user="+user, 0).next("now")
	}
}

func TestAGroupRemembers(t *testing.T) {
	n := testnode.Start(t, withInbox)
	c := read(t, n, "user=u&group=room", 0)
	for i := range 3 {
		m := pushdapi.Send{Group: "room", Class: "stored", ID: fmt.Sprint(i), Data: []byte(fmt.Sprint(`"m`, i, `"`))}
		got, err := n.API.Send(t.Context(), m)
		if err != nil || got.Stored != 1 {
			t.Fatalf("store: %+v, %v", got, err)
		}
		c.next(fmt.Sprint(`"store_seq":`, got.Seq, `,"data":"m`, i))
	}
	store(t, n, "u", "mine")
	ask := func(path string) (h pushdapi.History) {
		t.Helper()
		resp, err := http.Get("http://" + n.PrivateAddr() + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&h); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
		return h
	}
	all := ask("/v1/groups/room/messages")
	var first struct {
		Seq  uint64
		ID   string
		Data string
	}
	if len(all.Messages) == 3 {
		_ = json.Unmarshal(all.Messages[0], &first)
	}
	if all.Count != 3 || first.ID != "0" || first.Data != "m0" {
		t.Fatalf("history %+v, first %+v", all, first)
	}
	if rest := ask(fmt.Sprint("/v1/groups/room/messages?after=", first.Seq)); rest.Count != 2 || len(rest.Messages) != 2 || rest.Missed {
		t.Errorf("behind the first: %+v", rest)
	}
	if h := ask("/v1/users/u/messages"); h.Count != 1 {
		t.Errorf("of a user who has acknowledged nothing: %+v", h)
	}
}

// A client that is slow gets all that is stored, though its queue has no room for it, and
// frames that are partly written stay whole while more is known of its inbox.
func TestSlowClientsGetWhatIsStored(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) {
		withInbox(c)
		c.Knobs["inbox.messages_max"], c.Knobs["queue.messages_max"] = "1000", "20"
	})
	c := read(t, n, "user=u&resume=1", 4<<10)
	const all, each = 300, 16 << 10
	long := strings.Repeat("x", each)
	for i := range all {
		store(t, n, "u", fmt.Sprint(i, " ", long))
		store(t, n, "other", "o")
		if i%10 == 0 {
			if _, err := n.API.Send(t.Context(), pushdapi.Send{User: "u", Data: []byte(`"now"`)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	last := ""
	_ = c.conn.SetDeadline(time.Now().Add(30 * time.Second)) // limits the wait for one message, not the whole test
	for next := 0; next < all; {
		if !c.body.Scan() {
			t.Fatalf("the connection ends before message %d: %v", next, c.body.Err())
		}
		var f struct{ Type, Pos, Data string }
		if err := json.Unmarshal(c.body.Bytes(), &f); err != nil {
			t.Fatalf("%v in %.200s", err, c.body.Text())
		}
		if got, _, ok := strings.Cut(f.Data, " "); ok {
			if got != fmt.Sprint(next) {
				t.Fatalf("message %s comes, want %d", got, next)
			}
			next++
			last = f.Pos
			_ = c.conn.SetDeadline(time.Now().Add(30 * time.Second))
		}
	}
	c.leave(n)
	store(t, n, "u", "behind")
	read(t, n, "user=u&resume=1&last="+last, 0).next("behind")
}

// begun is a connection of which something was read already.
type begun struct {
	net.Conn
	early io.Reader
}

func (b begun) Read(p []byte) (int, error) { return b.early.Read(p) }

// What a client has acknowledged is not sent again, whichever way it says so.
func TestClientsAcknowledge(t *testing.T) {
	n := testnode.Start(t, withInbox)
	open := func(query string) net.Conn {
		t.Helper()
		c, early, _, err := ws.Dial(t.Context(), "ws://"+n.Client()+"/connect?"+query)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(30 * time.Second))
		if early != nil {
			return begun{c, early}
		}
		return c
	}
	next := func(c net.Conn, want string) (f struct {
		Seq uint32
		Pos string
	}) {
		t.Helper()
		text, err := wsutil.ReadServerText(c)
		if err != nil || !strings.Contains(string(text), want) {
			t.Fatalf("%s, %v; want %s", text, err, want)
		}
		_ = json.Unmarshal(text, &f)
		return f
	}
	ack := func(c net.Conn, field string, value any) {
		t.Helper()
		text, _ := json.Marshal(map[string]any{"type": "ack", field: value, "ref": 1})
		if err := wsutil.WriteClientText(c, text); err != nil {
			t.Fatal(err)
		}
		next(c, `"type":"ok"`)
		c.Close()
	}
	store(t, n, "u", "m1", "m2")
	store(t, n, "v", "v1")

	c := open("user=u")
	next(c, "hello")
	first := next(c, "m1")
	next(c, "m2")
	ack(c, "seq", first.Seq)

	c = open("user=u&resume=1")
	next(c, "hello")
	second := next(c, "m2")
	ack(c, "pos", second.Pos)
	store(t, n, "u", "m3")

	c = open("user=u&user=v") // of each user what it has not had
	next(c, "hello")
	got := map[bool]uint32{}
	for range 2 {
		text, err := wsutil.ReadServerText(c)
		if err != nil {
			t.Fatal(err)
		}
		var f struct {
			Seq        uint32
			User, Data string
		}
		_ = json.Unmarshal(text, &f)
		got[f.User == "u" && f.Data == "m3" || f.User == "v" && f.Data == "v1"]++
	}
	if got[true] != 2 {
		t.Fatal("a connection of two users does not get what waits for both")
	}
	ack(c, "seq", 2)
	store(t, n, "v", "v2")
	c = open("user=v")
	next(c, "hello")
	next(c, "v2")
}

func TestLatencyIncludesTheStore(t *testing.T) {
	n := testnode.Start(t, withInbox)
	store(t, n, "u", "first")
	c := read(t, n, "user=u", 0)
	c.next("first")
	n.Eventually("a live stored message has spent time in the store", func(s *pushdapi.Stats) bool {
		store(t, n, "u", "live")
		return s.Latency.P50 > s.OwnLatency().P50 && s.Inbox.In.S100 > 0 && s.Inbox.Out.S100 > 0 && s.Inbox.Peak.S100 > 0
	})
}
