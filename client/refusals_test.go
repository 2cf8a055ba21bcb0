package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
)

// condition is a row of testdata/refusals.txt.
type condition struct {
	stage, code   string
	status, close int
	ends          bool
}

func readConditions(t *testing.T) (all []condition) {
	text, err := os.ReadFile("testdata/refusals.txt")
	if err != nil {
		t.Fatal(err)
	}
	for row := range strings.Lines(string(text)) {
		if cells := strings.Fields(row); cells[0] != "#" {
			status, _ := strconv.Atoi(cells[2])
			code, _ := strconv.Atoi(cells[3])
			all = append(all, condition{cells[0], cells[1], status, code, cells[4] == "ends"})
		}
	}
	return all
}

func TestTableHasEveryDocumentedRefusal(t *testing.T) {
	listed := map[string]bool{}
	for _, c := range readConditions(t) {
		listed[fmt.Sprint(c.stage, cmp.Or(c.status, c.close), c.code)] = true
	}
	f := func(stage, page, row string) {
		t.Helper()
		text, err := os.ReadFile("../docs/protocol/" + page)
		rows := regexp.MustCompile(row).FindAllStringSubmatch(string(text), -1)
		if len(rows) == 0 {
			t.Fatalf("%s has no codes: %v", page, err)
		}
		for _, found := range rows {
			if !listed[stage+found[1]+found[2]] {
				t.Errorf("testdata/refusals.txt lacks %s %s of %s", found[1], found[2], page)
			}
		}
	}
	f("login", "connect.md", "\\| (\\d{3}) \\| `(\\w+)` \\|")
	f("close", "codes.md", "\\| (\\d{4}) \\| `(\\w+)` \\|")
}

// fickleNode serves private rooms, except while its condition holds. A proxy in front of it limits the URL.
type fickleNode struct {
	byStatus bool // a refused login gets an HTTP status where the protocol allows that

	mu        sync.Mutex
	condition condition // zero while all is well
	conn      net.Conn  // the newest
	joined    map[string]bool
}

func (n *fickleNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	respond := func(status int, body string) (*http.Response, error) {
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
	switch c := n.condition; {
	case r.Method == http.MethodPost: // a report
		return respond(http.StatusOK, "")
	case len(r.URL.String()) > 8<<10:
		return respond(http.StatusRequestURITooLong, "<html>")
	case c.stage == "proxy":
		return respond(c.status, "<html>")
	case c.stage == "login" && n.byStatus:
		return respond(c.status, `{"code":"`+c.code+`","error":"no"}`)
	}
	here, there := net.Pipe()
	n.conn, n.joined = there, map[string]bool{}
	go n.serve(there, r.URL.Query()) // ends with the connection
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: here,
		Header: http.Header{"Sec-Websocket-Accept": {accept(r.Header.Get("Sec-WebSocket-Key"))}}}, nil
}

func say(conn net.Conn, format string, args ...any) {
	frame, _ := ws.CompileFrame(ws.NewTextFrame(fmt.Appendf(nil, format, args...)))
	conn.Write(frame)
}

func hangUp(conn net.Conn, code int) {
	frame, _ := ws.CompileFrame(ws.NewCloseFrame(ws.NewCloseFrameBody(ws.StatusCode(code), "word")))
	conn.Write(frame)
	io.Copy(io.Discard, conn) // until the client leaves
}

func (n *fickleNode) serve(conn net.Conn, query url.Values) {
	defer conn.Close()
	if query.Has("body") {
		body, _ := readFromClient(conn)
		query, _ = url.ParseQuery(string(body))
	}
	if !n.greet(conn, query) {
		return
	}
	for text, ok := readFromClient(conn); ok; text, ok = readFromClient(conn) {
		var c command
		json.Unmarshal(text, &c)
		if c.Type != "bind" {
			say(conn, `{"type":"ok","ref":%d}`, c.Ref)
		} else if code := n.join(c.Group, c.Token); code != "" {
			say(conn, `{"type":"error","ref":%d,"code":%q,"message":"no"}`, c.Ref, code)
		} else {
			say(conn, `{"type":"ok","ref":%d}`, c.Ref)
		}
	}
}

// greet responds to a request, and reports whether the connection stays open.
func (n *fickleNode) greet(conn net.Conn, query url.Values) bool {
	n.mu.Lock()
	c := n.condition
	n.mu.Unlock()
	if c.stage == "login" {
		say(conn, `{"type":"error","code":%q,"message":"no"}`, c.code)
		hangUp(conn, c.close)
		return false
	}
	tokens := map[string]string{}
	for _, value := range query["subscription_token"] {
		group, token, _ := strings.Cut(value, "@")
		tokens[group] = token
	}
	var subscribed []int
	for _, value := range query["subscribe"] {
		group, _, _ := strings.Cut(value, "@")
		subscribed = append(subscribed, map[string]int{"": 1}[n.join(group, tokens[group])])
	}
	list, _ := json.Marshal(subscribed)
	say(conn, `{"type":"hello","ping_ms":9000000,"subscribed":%s}`, list)
	if c.stage == "close" {
		hangUp(conn, c.close)
	}
	return c.stage != "close"
}

func roomTokenOf(group string) string { return group + strings.Repeat(".", 300) }

// join returns the code of a refusal, or "".
func (n *fickleNode) join(group, token string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.condition.stage == "group" {
		return n.condition.code
	}
	if token != roomTokenOf(group) {
		return "bad_field" // final, so that a lost token fails the test
	}
	n.joined[group] = true
	return ""
}

// begin breaks the connection, and makes a condition hold.
func (n *fickleNode) begin(c condition) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.condition = c
	if n.conn != nil {
		n.conn.Close()
	}
}

func (n *fickleNode) recover() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.condition = condition{}
}

// publish sends a message to each room that the newest connection is in.
func (n *fickleNode) publish() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for group := range n.joined {
		say(n.conn, `{"group":%q,"gpos":%q,"data":0}`, group, gpos(1))
	}
}

// TestEveryClientWithTheRightReturns runs each condition while the client starts, and again when it is in its rooms. The
// client uses only WebSockets, so "HTTP" means that the node refuses the upgrade with a status.
func TestEveryClientWithTheRightReturns(t *testing.T) {
	for _, c := range readConditions(t) {
		for _, rooms := range []int{1, 200} {
			for way, byStatus := range map[string]bool{"WebSocket": false, "HTTP": true} {
				if byStatus && c.stage != "login" {
					continue
				}
				t.Run(fmt.Sprint(c.stage, " ", c.code, " ", c.status, " ", rooms, " ", way), func(t *testing.T) {
					t.Parallel()
					runCondition(t, c, rooms, &fickleNode{byStatus: byStatus, condition: c})
				})
			}
		}
	}
}

func runCondition(t *testing.T, c condition, rooms int, node *fickleNode) {
	synctest.Test(t, func(t *testing.T) {
		var tokens, messages, reports atomic.Int64
		client := New("https://push.example/connect", Options{
			Transport: node,
			Token:     func(context.Context) (string, error) { return fmt.Sprint("t", tokens.Add(1)), nil },
			OnError:   func(error) { reports.Add(1) },
			OnLost:    func(error, time.Duration) { reports.Add(1) },
		})
		for i := range rooms {
			group := fmt.Sprint("room:", i)
			client.Subscribe(group, SubscriptionOptions{
				Token:     func(context.Context) (string, error) { return roomTokenOf(group), nil },
				OnMessage: func(context.Context, Message) error { messages.Add(1); return nil },
			})
		}
		ctx, stop := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute) // for the client's timers
		defer stop()
		ended := make(chan error, 1)
		go func() { ended <- client.Run(ctx) }() // ends with ctx
		for range 2 {
			node.begin(c)
			time.Sleep(3 * time.Second)
			node.recover()
			time.Sleep(time.Minute)
			if c.ends {
				if len(ended) == 0 {
					t.Error("the client is still running")
				}
				return
			}
			node.publish()
			synctest.Wait()
			if got := messages.Swap(0); got != int64(rooms) || reports.Swap(0) == 0 {
				t.Fatalf("%d of %d rooms work, or the condition was not reported", got, rooms)
			}
		}
	})
}
