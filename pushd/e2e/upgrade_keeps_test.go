//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// client is one connection that a test looks at closely.
type client struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
	ws   bool
	p    *process
	body *bufio.Reader // of other transports
}

func dial(t *testing.T, p *process, query string) *client {
	t.Helper()
	conn, err := net.Dial("tcp", p.client[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(conn, "GET /connect?%s HTTP/1.1\r\nHost: push\r\n\r\n", query)
	return &client{t: t, p: p, conn: conn, in: bufio.NewReader(conn)}
}

// opened reads the head of the answer.
func (c *client) opened() *client {
	c.t.Helper()
	resp, err := http.ReadResponse(c.in, nil)
	if err != nil || resp.StatusCode != http.StatusOK {
		c.t.Fatalf("%+v, %v", resp, err)
	}
	c.body = bufio.NewReader(resp.Body)
	return c
}

func dialWS(t *testing.T, p *process, query string) *client {
	t.Helper()
	conn, err := net.Dial("tcp", p.client[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	early, _, err := ws.Dialer{}.Upgrade(conn, &url.URL{Scheme: "ws", Host: "push", Path: "/connect", RawQuery: query})
	if err != nil {
		t.Fatal(err)
	}
	if early == nil {
		early = bufio.NewReader(conn)
	}
	return &client{t: t, conn: conn, in: early, ws: true}
}

// next is the next frame that holds part.
func (c *client) next(part string) string {
	c.t.Helper()
	for {
		var line string
		var err error
		if c.ws {
			var b []byte
			b, _, err = wsutil.ReadServerData(struct {
				io.Reader
				io.Writer
			}{c.in, c.conn})
			line = string(b)
		} else {
			line, err = c.body.ReadString('\n')
		}
		if err != nil {
			if c.p != nil {
				rows, _ := c.p.API.Closed(context.Background(), "", 10)
				c.t.Logf("%+v", rows)
			}
			c.t.Fatalf("before %q: %v", part, err)
		}
		if strings.Contains(line, part) {
			return line
		}
	}
}

func (p *process) send(user, id, data string) *pushdapi.Result {
	p.t.Helper()
	r, err := p.API.Send(context.Background(), pushdapi.Send{User: user, ID: id, Data: []byte(data)})
	if err != nil {
		p.t.Fatal(err)
	}
	return r
}

// TestUpgradeKeeps looks at what is in an odd state when the program changes, to another
// build, from an earlier release, and back to it.
func TestUpgradeKeeps(t *testing.T) {
	t.Parallel()
	b := newBuilds(t)
	t.Run("build", func(t *testing.T) { upgradeKeeps(t, b, b.versions[0], b.versions[1]) })
	t.Run("group log", func(t *testing.T) { upgradeKeepsGroupLog(t, b) })
	t.Run("events", func(t *testing.T) { upgradeKeepsEvents(t, b) })
	// A copy, because the cache may be on another file system than the hard links to it.
	old := filepath.Join(t.TempDir(), "released")
	if out, err := exec.Command("cp", filepath.Join(testrelease.Programs(t, testrelease.Latest), "pushd"), old).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Run("from the last release", func(t *testing.T) { upgradeKeeps(t, b, old, b.versions[0]) })
	t.Run("back to the last release", func(t *testing.T) { upgradeKeeps(t, b, b.versions[0], old) })
}

func upgradeKeeps(t *testing.T, b *builds, from, to string) {
	b.put(from)
	p := serving(t, launchAt(t, b.installed, "--loops", "2", "--knob", "queue.bytes_max=64MB"))

	member := dialWS(t, p, "user=ann&group=room")
	id := conn(t, member.next(`"type":"hello"`))

	// Half a frame from a client.
	frame := ws.MustCompileFrame(ws.MaskFrameInPlace(ws.NewTextFrame([]byte(`{"type":"bind","group":"later","ref":7}`))))
	if _, err := member.conn.Write(frame[:20]); err != nil {
		t.Fatal(err)
	}

	// Half a request.
	slow, err := net.Dial("tcp", p.client[0])
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	_ = slow.SetDeadline(time.Now().Add(patience))
	fmt.Fprint(slow, "GET /connect?user=half HTTP/1.1\r\nHo")

	// A client that reads nothing, with frames in the socket in part.
	lazy := dial(t, p, "user=lazy").opened()
	big := `"` + strings.Repeat("x", 60_000) + `"`
	const waiting = 200
	for i := range waiting {
		p.send("lazy", "", fmt.Sprintf(`[%d,%s]`, i, big))
	}

	// A poll that waits, and a resumable user who is away.
	poll := dial(t, p, "user=polly&poll=50")
	away := dial(t, p, "user=away&resume=1").opened()
	away.next(`"type":"hello"`)
	p.send("away", "", "1")
	var heard struct{ Pos string }
	if err := json.Unmarshal([]byte(away.next(`"data":1`)), &heard); err != nil || heard.Pos == "" {
		t.Fatalf("%+v, %v", heard, err)
	}
	away.conn.Close()
	eventually(t, "away is noticed", func() bool { return p.send("away", "", "2").Absent == 1 })

	if r := p.send("ann", "once", "1"); r.Delivered != 1 {
		t.Fatalf("%+v", r)
	}
	if _, err := p.API.SetKnob(t.Context(), "user.sessions_max", pushdapi.KnobSet{Value: "7", Why: "mine"}); err != nil {
		t.Fatal(err)
	}
	if _, err := p.API.BarUser(t.Context(), "mallory", time.Hour); err != nil {
		t.Fatal(err)
	}
	before := stats(t, p)

	b.put(to)
	if _, err := p.upgrade(); err != nil {
		t.Fatalf("%v\n%s", err, p.text())
	}

	if _, err := member.conn.Write(frame[20:]); err != nil {
		t.Fatal(err)
	}
	member.next(`"ref":7`)
	if _, err := p.API.Broadcast(t.Context(), pushdapi.Send{Group: "later", Data: []byte(`"to later"`)}); err != nil {
		t.Fatal(err)
	}
	member.next("to later")
	if _, err := p.API.Broadcast(t.Context(), pushdapi.Send{Group: "room", Data: []byte(`"to room"`)}); err != nil {
		t.Fatal(err)
	}
	member.next("to room")
	if c, err := p.API.Conn(t.Context(), id); err != nil || c.User != "ann" {
		t.Errorf("by the name that the client was told: %+v, %v", c, err)
	}

	fmt.Fprint(slow, "st: push\r\n\r\n")
	if resp, err := http.ReadResponse(bufio.NewReader(slow), nil); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("half a request: %+v, %v", resp, err)
	}

	for i := range waiting {
		if line := lazy.next(`"data":[`); !strings.Contains(line, fmt.Sprintf(`"data":[%d,%s]`, i, big)) {
			t.Fatalf("message %d of a slow reader: %.80s", i, line)
		}
	}

	p.send("polly", "", `"for polly"`)
	if text, err := io.ReadAll(io.LimitReader(poll.opened().body, 400)); err != nil || !bytes.Contains(text, []byte("for polly")) {
		t.Errorf("the poll was answered %q, %v", text, err)
	}

	back := dial(t, p, "user=away&resume=1&last="+url.QueryEscape(heard.Pos)).opened()
	if line := back.next(`"`); strings.Contains(line, "gap") {
		t.Errorf("a gap: %s", line)
	}
	back.next(`"data":2`)

	if r := p.send("ann", "once", "1"); r.Dropped["duplicate"] != 1 {
		t.Errorf("an id that was sent before: %+v", r)
	}
	if k, err := p.API.Knob(t.Context(), "user.sessions_max"); err != nil || k.Value != "7" || k.Why != "mine" {
		t.Errorf("a knob of this node: %+v, %v", k, err)
	}
	if u, err := p.API.User(t.Context(), "mallory"); err != nil || u.BarredSeconds < 3000 {
		t.Errorf("a user who is to stay away: %+v, %v", u, err)
	}
	after := stats(t, p)
	if after.Totals.Delivered < before.Totals.Delivered || after.Totals.Accepted < before.Totals.Accepted || after.UptimeSeconds < before.UptimeSeconds {
		t.Errorf("figures went back: %+v, then %+v", before.Totals, after.Totals)
	}
}

// conn is the name of a connection in its hello.
func conn(t *testing.T, hello string) string {
	t.Helper()
	var h struct{ Conn string }
	if err := json.Unmarshal([]byte(hello), &h); err != nil {
		t.Fatal(err)
	}
	return h.Conn
}

// TestUpgradeRefused changes to a program that cannot go on with some clients, here since
// its configuration has no TLS any more. The one before tells them to come back.
func TestUpgradeRefused(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	_, pair := certificate(t, dir)
	file := filepath.Join(dir, "pushd.toml")
	configure := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure(fmt.Sprintf("listen_tls = [%q]\ntls.cert = %q\ntls.key = %q\n", "127.0.0.1:0", pair, pair))
	b := newBuilds(t)
	p := serving(t, launchAt(t, b.installed, "--config", file))

	stays := dialWS(t, p, "user=ann")
	raw, err := net.Dial("tcp", p.client[1])
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(patience))
	goes := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	if _, _, err := (ws.Dialer{}).Upgrade(goes, &url.URL{Scheme: "ws", Host: "push", Path: "/connect", RawQuery: "user=bob"}); err != nil {
		t.Fatal(err)
	}

	configure("")
	if _, err := p.upgrade(); err != nil {
		t.Fatalf("%v\n%s", err, p.text())
	}
	var told []byte
	h, err := ws.ReadHeader(goes)
	for err == nil {
		told = make([]byte, h.Length)
		if _, err = io.ReadFull(goes, told); err != nil || h.OpCode == ws.OpClose {
			break
		}
		h, err = ws.ReadHeader(goes)
	}
	if code, _ := ws.ParseCloseFrameData(told); err != nil || code != 1012 {
		t.Errorf("who cannot stay is told %d, %v, want close code 1012", code, err)
	}
	p.send("ann", "", `"still here"`)
	stays.next("still here")
	rows, err := p.API.Closed(t.Context(), "drain", 10)
	if n := stats(t, p).Connections.Total; err != nil || len(rows) != 1 || rows[0].User != "bob" || n != 1 {
		t.Errorf("%d connections, closed: %+v, %v", n, rows, err)
	}
}
