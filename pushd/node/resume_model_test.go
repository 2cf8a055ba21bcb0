//go:build integration

package node_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

// traveller is one client that changes its node and its transport all the time. It has a user and two
// groups, and checks every stream of messages: one publisher's messages of one class to one target.
type traveller struct {
	t     *testing.T
	pos   string
	gpos  map[string]string
	next  map[string]int  // by stream: the number of the next message
	told  map[string]bool // by stream: a gap has come since it last skipped a message
	exact bool            // no message may be lost, so a gap is a fault
	gaps  int
	trace []string // connects and frames, for the report of a failure
}

type travellerFrame struct {
	Type, Pos, Gpos, Group, Code string
	Data                         struct {
		Stream string
		N      int
	}
}

func (c *traveller) take(line []byte) {
	c.trace = append(c.trace, string(line))
	var f travellerFrame
	if err := json.Unmarshal(line, &f); err != nil || f.Code != "" {
		c.t.Fatalf("frame %s: %v", line, err)
	}
	if f.Pos != "" {
		c.pos = f.Pos
	}
	if f.Gpos != "" || f.Type == "gap" && f.Group != "" {
		c.gpos[f.Group] = f.Gpos
	}
	switch stream, n := f.Data.Stream, f.Data.N; {
	case f.Type == "gap" && c.exact:
		c.t.Fatalf("a needless gap at %v: %s", c.next, line)
	case f.Type == "gap":
		c.gaps++
		for stream := range c.next {
			c.told[stream] = c.told[stream] || f.Group == "" || strings.HasPrefix(stream, f.Group)
		}
	case f.Type != "":
	case n == c.next[stream] || n > c.next[stream] && c.told[stream] && !strings.Contains(stream, "stored"):
		c.told[stream] = c.told[stream] && n == c.next[stream] // a gap can overtake queued messages
		c.next[stream] = n + 1
	case n > c.next[stream] || c.exact:
		c.t.Fatalf("%s: message %d came instead of %d", stream, n, c.next[stream])
	}
}

// connect returns a function that reads the next frame, or nil at the end of a poll.
func (c *traveller) connect(n *testnode.Node, transport string) (next func() []byte, _ io.Closer) {
	q := url.Values{"user": {"u"}, "resume": {"1"}, "last": {c.pos}, "subscribe": {"room@" + c.gpos["room"], "hall@" + c.gpos["hall"]}}
	c.trace = append(c.trace, fmt.Sprint("connect ", n.Name(), " ", transport, " ", q))
	conn, err := net.Dial("tcp", n.Client())
	if err != nil {
		c.t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
	in := bufio.NewReader(conn)
	if transport == "ws" {
		both := struct {
			io.Reader
			io.Writer
		}{in, conn}
		early, _, err := ws.Dialer{}.Upgrade(both, &url.URL{Host: "x", Path: "/connect", RawQuery: q.Encode()})
		if early != nil {
			both.Reader = early
		}
		return func() (line []byte) {
			if err == nil {
				line, err = wsutil.ReadServerText(both)
			}
			if err != nil {
				c.t.Fatalf("at %v: %v", c.next, err)
			}
			return line
		}, conn
	}
	if transport == "poll" {
		q.Set("poll", "1")
	}
	fmt.Fprintf(conn, "GET /connect?%s HTTP/1.1\r\nHost: x\r\nAccept: %s\r\n\r\n", q.Encode(), map[string]string{"sse": "text/event-stream"}[transport])
	resp, err := http.ReadResponse(in, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	lines := bufio.NewScanner(resp.Body)
	return func() []byte {
		for lines.Scan() {
			if line := strings.TrimPrefix(lines.Text(), "data: "); strings.HasPrefix(line, "{") {
				return []byte(line)
			}
		}
		if lines.Err() != nil || transport != "poll" {
			c.t.Fatalf("%s ended at %v: %v", transport, c.next, lines.Err())
		}
		return nil
	}, conn
}

// TestEveryLossIsReported is the model test of the loss rule (package cursor). Live, replayed and stored
// messages go to a user and to groups while the client moves between nodes and transports, and
// partitions move between owners. With large buffers the client gets each message once and no gap.
// With small buffers it loses ordinary messages, but only after a gap.
func TestEveryLossIsReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		nodes, buffer int
	}{{"fleet", 3, 4096}, {"fleet with small buffers", 3, 2}, {"lone node", 1, 4096}} {
		t.Run(c.name, func(t *testing.T) { testEveryLoss(t, c.nodes, c.buffer) })
	}
}

func testEveryLoss(t *testing.T, count, buffer int) {
	each := testsize.Pick(120, 40) // messages of a stream
	keepers := testkeeper.Start(t, 1, nil)
	var nodes []*testnode.Node
	for i := range count {
		nodes = append(nodes, testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = fmt.Sprint("n", i), keepers.Addresses(), "127.0.0.1:0"
			c.Fleet.Inbox = max(0, 1-i)
			for name, value := range map[string]any{"replay.messages_max": buffer, "replay.group_messages_max": buffer, "replay.ttl": "10m",
				"inbox.messages_max": 4096, "inbox.tries_max": 100000, "publish.wait": "10s", "queue.messages_max": 65536} {
				c.Knobs[name] = fmt.Sprint(value)
			}
		}))
	}
	for _, n := range nodes {
		waitFor(t, n.Name()+" is linked with all others", func() bool { return linked(n) == count-1 })
		store(t, n, "other", "the store works")
	}
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	client := &traveller{t: t, gpos: map[string]string{}, next: map[string]int{}, told: map[string]bool{}, exact: buffer > each}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the client's last frames:\n" + strings.Join(client.trace[max(0, len(client.trace)-80):], "\n"))
		}
	})
	next, conn := client.connect(nodes[0], "stream")
	for len(client.gpos) < 2 {
		client.take(next())
	}

	// In each round the publishers send a few messages while the client moves. The last message of each stream is sent while the client stays.
	ctx, cancel := context.WithCancel(t.Context())
	var publishers sync.WaitGroup
	defer publishers.Wait()
	defer cancel()
	var all []func(int)
	for i := range 3 {
		for _, m := range []pushdapi.Send{{User: "u"}, {Group: "room"}, {Group: "hall"}, {User: "u", Class: "stored"}, {Group: "room", Class: "stored"}} {
			stream := fmt.Sprint(m.User, m.Group, " ", m.Class, " from ", i)
			client.next[stream] = 0
			all = append(all, func(n int) {
				m.Data, m.ID = fmt.Appendf(nil, `{"stream":%q,"n":%d}`, stream, n), fmt.Sprint(stream, n)
				for _, err := nodes[i%count].API.Send(ctx, m); err != nil && ctx.Err() == nil; _, err = nodes[i%count].API.Send(ctx, m) {
					t.Log("sent again after", err)
				}
			})
		}
	}
	transports, sent := []string{"ws", "sse", "stream", "poll"}, 0
	for sent < each-1 {
		from := sent
		sent = min(each-1, sent+1+rnd.IntN(3))
		for _, send := range all {
			publishers.Go(func() {
				for n := from; n < sent; n++ {
					send(n)
				}
			})
		}
		for range 1 + rnd.IntN(2) {
			conn.Close()
			next, conn = client.connect(nodes[rnd.IntN(count)], transports[rnd.IntN(len(transports))])
			client.take(next())
			for left := rnd.IntN(40); left > 0 && client.exact && client.lacks(sent); left-- {
				line := next()
				if line == nil {
					break
				}
				client.take(line)
			}
		}
		publishers.Wait()
		for !client.exact && rnd.IntN(20) > 0 && client.lacksStored(sent) {
			line := next()
			if line == nil {
				break
			}
			client.take(line)
		}
	}
	conn.Close()
	next, conn = client.connect(nodes[0], "stream")
	defer conn.Close()
	client.take(next())
	for _, send := range all {
		send(each - 1)
	}
	for client.lacksStored(each) || client.lacks(each) {
		client.take(next())
	}
	if !client.exact && client.gaps == 0 {
		t.Error("the small buffers have cost no message")
	}
}

// lacks reports whether a stream has neither reached a number nor ended with a gap.
func (c *traveller) lacks(n int) bool {
	for stream, next := range c.next {
		if next < n && !c.told[stream] {
			return true
		}
	}
	return false
}

func (c *traveller) lacksStored(n int) bool {
	for stream, next := range c.next {
		if next < n && strings.Contains(stream, "stored") {
			return true
		}
	}
	return false
}
