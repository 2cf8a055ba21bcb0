//go:build integration

package pusher_test

import (
	"bufio"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

const (
	secret   = "7ad3773142a6692b25b8"
	shop     = "[shop]\nid = '1'\nkey = 'k'\nsecrets = ['" + secret + "']\n"
	patience = time.Minute
)

// rig is a node with the applications shop and chat.
type rig struct {
	*testnode.Node
	t    *testing.T
	file string
}

func start(t *testing.T, settings string, edit func(*testnode.Config)) *rig {
	t.Helper()
	r := &rig{t: t, file: filepath.Join(t.TempDir(), "pusher.toml")}
	r.write(settings)
	r.Node = testnode.Start(t, func(c *testnode.Config) {
		if c.Apps, c.PusherApps = []string{"shop", "chat"}, r.file; edit != nil {
			edit(c)
		}
	})
	return r
}

func (r *rig) write(settings string) {
	if err := os.WriteFile(r.file, []byte(settings), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// call makes a signed request below /apps/1, and returns the status and the body. query must be sorted.
func (r *rig) call(method, path, query, body string) string {
	r.t.Helper()
	return request(r.t, method, "http://"+r.PrivateAddr()+signed(method, path, query, body), body)
}

func signed(method, path, query, body string) (uri string) {
	query = fmt.Sprintf("auth_key=k&auth_timestamp=%d&auth_version=1.0&body_md5=%x%s", time.Now().Unix(), md5.Sum([]byte(body)), query)
	path = "/apps/1" + path
	return path + "?" + query + "&auth_signature=" + pusher.Sign(secret, method+"\n"+path+"\n"+query)
}

func request(t *testing.T, method, url, body string) string {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	response, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

func (r *rig) trigger(channel, event, data string) {
	r.t.Helper()
	body, _ := json.Marshal(map[string]string{"channel": channel, "name": event, "data": data})
	if got := r.call("POST", "/events", "", string(body)); got != "200 {}" {
		r.t.Fatalf("trigger on %s: %s", channel, got)
	}
}

// client speaks the protocol without an SDK.
type client struct {
	t    *testing.T
	conn net.Conn
	in   io.Reader
	id   string
}

func dial(t *testing.T, d ws.Dialer, url string) (*client, ws.Handshake) {
	t.Helper()
	conn, early, handshake, err := d.Dial(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if early == nil {
		early = bufio.NewReader(conn)
	}
	return &client{t: t, conn: conn, in: early}, handshake
}

func (r *rig) connect() *client {
	r.t.Helper()
	c, _ := dial(r.t, ws.Dialer{}, "ws://"+r.Client()+"/app/k?protocol=7")
	return c.greeted()
}

func (c *client) greeted() *client {
	c.t.Helper()
	var hello struct {
		SocketID        string `json:"socket_id"`
		ActivityTimeout int    `json:"activity_timeout"`
	}
	got := c.next()
	if data, ok := strings.CutPrefix(got, "pusher:connection_established  "); !ok || json.Unmarshal([]byte(data), &hello) != nil || hello.ActivityTimeout == 0 {
		c.t.Fatalf("the first frame is %s", got)
	}
	c.id = hello.SocketID
	return c
}

// next returns "EVENT CHANNEL DATA" or "close CODE". It checks the types that the SDKs for Swift and .NET need:
// data is always a string, but in pusher:error an object.
func (c *client) next() string {
	c.t.Helper()
	_ = c.conn.SetDeadline(time.Now().Add(patience))
	text, err := wsutil.ReadServerText(struct {
		io.Reader
		io.Writer
	}{c.in, io.Discard})
	if closed, ok := errors.AsType[wsutil.ClosedError](err); ok {
		return fmt.Sprint("close ", closed.Code)
	}
	var f struct {
		Event, Channel string
		Data           json.RawMessage
	}
	if err != nil || json.Unmarshal(text, &f) != nil || len(f.Data) == 0 || f.Data[0] != map[bool]byte{true: '{', false: '"'}[f.Event == "pusher:error"] {
		c.t.Fatalf("read %q: %v", text, err)
	}
	return f.Event + " " + f.Channel + " " + pusher.DataText(f.Data)
}

// expect reads one frame for each pattern, in which a star stands for any text.
func (c *client) expect(patterns ...string) {
	c.t.Helper()
	for _, want := range patterns {
		if got := c.next(); !matches(want, got) {
			c.t.Fatalf("got  %.300s\nwant %.300s", got, want)
		}
	}
}

func matches(pattern, text string) bool {
	first, rest, star := strings.Cut(pattern, "*")
	text, ok := strings.CutPrefix(text, first)
	for i := 0; ok && star && i <= len(text); i++ {
		if matches(rest, text[i:]) {
			return true
		}
	}
	return ok && !star && text == ""
}

type fields = map[string]any

func (c *client) send(frame fields) {
	c.t.Helper()
	text, _ := json.Marshal(frame)
	if err := wsutil.WriteClientText(c.conn, text); err != nil {
		c.t.Fatal(err)
	}
}

func auth(parts ...string) string { return "k:" + pusher.Sign(secret, strings.Join(parts, ":")) }

func (c *client) subscribe(data fields) { c.send(fields{"event": "pusher:subscribe", "data": data}) }

// join subscribes to a channel other than a presence channel.
func (c *client) join(channel string) *client {
	c.t.Helper()
	c.subscribe(fields{"channel": channel, "auth": auth(c.id, channel)})
	c.expect("pusher_internal:subscription_succeeded " + channel + " {}")
	return c
}

func (c *client) sendSignIn(userData string) {
	c.send(fields{"event": "pusher:signin", "data": fields{"auth": auth(c.id, ":user:", userData), "user_data": userData}})
}

func (c *client) signIn(user string) *client {
	c.t.Helper()
	c.sendSignIn(`{"id":"` + user + `", "user_info":{"n":1}}`)
	c.expect(`pusher:signin_success  {"user_data":"{\"id\":\"` + user + `\", \"user_info\":{\"n\":1}}"}`)
	return c
}

var eventually = testwait.For(patience).Every(10 * time.Millisecond).Until

// readFrame reads one frame as it is on the wire.
func readFrame(in io.Reader) (f ws.Frame, err error) {
	if f.Header, err = ws.ReadHeader(in); err == nil {
		f.Payload = make([]byte, f.Header.Length)
		_, err = io.ReadFull(in, f.Payload)
	}
	return f, err
}

// recorder is a connection that only collects writes.
type recorder struct {
	net.Conn
	written []byte
}

func (r *recorder) Write(b []byte) (int, error) {
	r.written = append(r.written, b...)
	return len(b), nil
}

// sendAtOnce sends the frames of f in one write, so that they exceed a rate even on a slow machine.
func (c *client) sendAtOnce(f func(*client)) {
	var frames recorder
	f(&client{t: c.t, id: c.id, conn: &frames})
	_, err := c.conn.Write(frames.written)
	if err != nil {
		c.t.Fatal(err)
	}
}
