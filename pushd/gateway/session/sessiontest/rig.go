// Package sessiontest runs a session table on loopback, with clients and fake stores, for the tests of its parts.
package sessiontest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
)

// Rig is one loop with its table, listening on loopback.
type Rig struct {
	session.Parts
	T     testing.TB
	Knobs *knob.Registry
	Node  *conn.Shared
	Loop  *reactor.Loop
	Table *session.Table
	Addr  string
}

// RigSlots is room in the table, which costs nothing before it is used.
const RigSlots = 1 << 16

func New(t testing.TB, set ...string) *Rig { return Start(t, false, set...) }

func Start(t testing.TB, proxied bool, set ...string) *Rig {
	t.Helper()
	return StartWith(t, proxied, func(*conn.Shared) {}, set...)
}

// StartWith lets tweak change what is static before the loop runs.
func StartWith(t testing.TB, proxied bool, tweak func(*conn.Shared), set ...string) *Rig {
	t.Helper()
	return StartOn(t, reactor.Config{}, proxied, tweak, set...)
}

// StartOn also takes options for the loop.
func StartOn(t testing.TB, c reactor.Config, proxied bool, tweak func(*conn.Shared), set ...string) *Rig {
	t.Helper()
	reg := knob.NewRegistry()
	s := conn.NewShared(conn.Core{Epoch: "test1", Clock: reactor.NewClock(),
		Knobs: conn.NewKnobs(reg, 1000), QueueKnobs: queue.NewKnobs(reg), RouterKnobs: router.NewKnobs(reg)})
	s.Receipts = receipt.NewTable(64)
	s.Meters.Closed = stats.NewClosed(256)
	s.Meters.Tracer = trace.New()
	s.Networks.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	s.Meters.Tap = tap.New(tap.Config{Knobs: tap.NewKnobs(reg), Clock: s.Clock.Now, Wall: s.Clock.Wall, Loops: 1, Node: "test", Build: "test"})
	past, err := history.New(history.Config{Clock: s.Clock.Now})
	if err != nil {
		t.Fatal(err)
	}
	past.Resize(16 << 20)
	t.Cleanup(func() { past.Close() })
	s.Meters.History = past
	rk := reactor.NewKnobs(reg)
	settings := map[string]string{}
	for i := 0; i+1 < len(set); i += 2 {
		settings[set[i]] = set[i+1]
	}
	if _, err := reg.SetMany(settings, "test", ""); err != nil {
		t.Fatal(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s.Messages, err = slab.NewMessages(1<<30, func() int64 { return 256 << 20 })
	must(err)
	s.Router, err = router.New(router.Config{Loops: 1, Messages: s.Messages, Knobs: s.RouterKnobs, UsersMax: 1 << 16,
		Clock: func() uint32 { return reactor.MS(s.Clock.Now()) }})
	must(err)
	l := &reactor.Listener{Addr: netip.MustParseAddrPort("127.0.0.1:0"), Proxy: proxied}
	release, err := l.Resolve()
	must(err)
	tweak(s)
	c.Loops, c.Listeners, c.Clock, c.Knobs = 1, []*reactor.Listener{l}, s.Clock, rk
	loop, err := reactor.New(c)
	must(err)
	table, err := session.NewTable(s, loop, RigSlots)
	must(err)
	started, done := make(chan error, 1), make(chan struct{})
	go func() { loop.Run(table, func(err error) { started <- err }); close(done) }()
	must(<-started)
	release()
	r := &Rig{Parts: table.Parts(), T: t, Knobs: reg, Node: s, Loop: loop, Table: table, Addr: l.Addr.String()}
	t.Cleanup(func() {
		r.Do(table.CutOff)
		loop.Stop()
		<-done
		if b := s.Messages.Bytes(); b != 0 && s.Router.Counts().LogBytes == 0 {
			t.Errorf("%d bytes of messages left when all connections are closed", b)
		}
		if n := r.Conns.Buffers.Used(); n != 0 {
			t.Errorf("%d bytes of buffers left when all connections are closed", n)
		}
		if n := r.Conns.Queues.Nodes(); n != 0 {
			t.Errorf("%d queue nodes left when all connections are closed", n)
		}
		if c := s.Router.Counts(); c.Users != 0 || c.Links != 0 || c.Groups != 0 {
			t.Errorf("register not empty when all connections are closed: %+v", c)
		}
		if n := s.Counts.Open.Load(); n != 0 {
			t.Errorf("%d connections counted open", n)
		}
		s.Router.Close()
		table.Close()
		s.Messages.Close()
	})
	return r
}

// SetKnob changes a knob while the loop runs.
func (r *Rig) SetKnob(name, value string) {
	r.T.Helper()
	if _, err := r.Knobs.Set(name, value, "test", ""); err != nil {
		r.T.Fatal(err)
	}
}

func (r *Rig) Do(f func()) {
	r.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := r.Loop.Do(ctx, f); err != nil {
		r.T.Fatal(err)
	}
}

// Message makes a message as publish would.
func (r *Rig) Message(data string, meta slab.Meta) slab.Ref {
	r.T.Helper()
	tail := `"data":` + data + `}`
	meta.At = r.Node.Clock.Now()
	ref, b, ok := r.Node.Messages.New(len(tail), meta)
	if !ok {
		r.T.Fatal("no memory for a message")
	}
	copy(b, tail)
	return ref
}

// Publish is send for other goroutines than the test's.
func (r *Rig) Publish(user, data string, meta slab.Meta) error {
	_, err := r.route(user, r.Message(data, meta))
	return err
}

// Send publishes to a user and returns the number of connections reached.
func (r *Rig) Send(user, data string, meta slab.Meta) int {
	r.T.Helper()
	n, err := r.route(user, r.Message(data, meta))
	if err != nil {
		r.T.Fatal(err)
	}
	return n
}

// SendGroup publishes to a group; all stands for everybody.
func (r *Rig) SendGroup(group, data string, receipt uint32) {
	r.T.Helper()
	it := reactor.Item{Kind: reactor.KindAll, Msg: r.Message(data, slab.Meta{}), Receipt: receipt}
	if group != Everyone {
		idx, _ := r.Node.Router.GroupLookup([]byte(group))
		if idx == 0 {
			r.T.Fatalf("nobody is in group %q", group)
		}
		it.Kind, it.H = reactor.KindGroup, push.Handle(idx)
	}
	if r.Loop.Post([]reactor.Item{it}) != 1 {
		r.T.Fatal("inbox full")
	}
}

const Everyone = "*"

// SendLogged publishes a number to a group, or a broadcast if the name is empty, and adds it to the log.
func (r *Rig) SendLogged(group string, data int) {
	msg, route := r.Node.Router.SendLogged([]byte(group), r.Message(strconv.Itoa(data), slab.Meta{}), uint64(data))
	item := reactor.Item{Kind: reactor.KindGroup, H: reactor.ToGroup(route.Group, uint32(route.Tag)), Msg: msg}
	if route.Everyone {
		item.Kind = reactor.KindAll
	}
	if !route.On.Has(0) || r.Loop.Post([]reactor.Item{item}) == 0 {
		r.Node.Messages.Release(msg)
	}
}

func (r *Rig) route(user string, ref slab.Ref) (int, error) {
	hs, pos, _ := r.Node.Router.Route([]byte(user), ref, 0, nil)
	var items []reactor.Item
	for _, h := range hs {
		r.Node.Messages.Retain(ref, 1)
		items = append(items, reactor.Item{H: h, Msg: ref, Pos: uint32(pos.Index), Skew: uint32(pos.Position) - uint32(pos.Index)})
	}
	n := r.Loop.Post(items)
	r.Node.Messages.Release(ref)
	if n != len(items) {
		return n, fmt.Errorf("inbox took %d of %d", n, len(items))
	}
	return n, nil
}

// Eventually waits for a condition of the table, asked on the loop.
func (r *Rig) Eventually(what string, f func() bool) {
	r.T.Helper()
	testwait.For(time.Minute).Until(r.T, what, func() (ok bool) {
		r.Do(func() { ok = f() })
		return ok
	})
}

func (r *Rig) Closed(why push.CloseReason) func() bool {
	return func() bool { return len(r.Node.Meters.Closed.List(why, 0)) > 0 }
}

// Frame is any JSON object from the node.
type Frame map[string]any

func (f Frame) Str(k string) string { s, _ := f[k].(string); return s }

func (f Frame) Num(k string) int { n, _ := f[k].(float64); return int(n) }

// Client is a connected client of any transport.
type Client struct {
	T     testing.TB
	Conn  net.Conn
	next  func() (Frame, error)
	Hello Frame
}

func (r *Rig) Dial(query string) net.Conn {
	r.T.Helper()
	c, err := net.Dial("tcp", r.Addr)
	if err != nil {
		r.T.Fatal(err)
	}
	r.T.Cleanup(func() { c.Close() })
	return c
}

// WS connects a WebSocket and reads the hello frame.
func (r *Rig) WS(query string) *Client {
	r.T.Helper()
	d := ws.Dialer{Timeout: 5 * time.Second}
	conn, br, _, err := d.Dial(context.Background(), "ws://"+r.Addr+"/connect?"+query)
	if err != nil {
		r.T.Fatal(err)
	}
	r.T.Cleanup(func() { conn.Close() })
	var rw io.ReadWriter = conn
	if br != nil {
		rw = struct {
			io.Reader
			io.Writer
		}{br, conn}
	}
	c := &Client{T: r.T, Conn: conn, next: func() (Frame, error) {
		b, _, err := wsutil.ReadServerData(rw)
		if err != nil {
			return nil, err
		}
		return ParseFrame(b)
	}}
	c.Hello = c.ExpectType("hello")
	return c
}

// Stream connects by plain HTTP and reads the hello frame. accept chooses the
// transport.
func (r *Rig) Stream(query, accept string, header ...string) *Client {
	r.T.Helper()
	conn := r.Dial(query)
	req := fmt.Sprintf("GET /connect?%s HTTP/1.1\r\nHost: x\r\nAccept: %s\r\n%s\r\n", query, accept, strings.Join(header, ""))
	if _, err := io.WriteString(conn, req); err != nil {
		r.T.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		r.T.Fatal(err)
	}
	if resp.StatusCode != 200 {
		b, _ := io.ReadAll(resp.Body)
		r.T.Fatalf("status %s: %s", resp.Status, b)
	}
	lines := bufio.NewScanner(resp.Body)
	c := &Client{T: r.T, Conn: conn, next: func() (Frame, error) {
		id := ""
		for lines.Scan() {
			line := lines.Text()
			switch {
			case strings.HasPrefix(line, "id: "):
				id = line[4:]
			case strings.HasPrefix(line, "data: "):
				f, err := ParseFrame([]byte(line[6:]))
				if id != "" {
					f["sse-id"] = id
				}
				return f, err
			case strings.HasPrefix(line, "{"):
				return ParseFrame([]byte(line))
			}
		}
		if err := lines.Err(); err != nil {
			return nil, err
		}
		return nil, io.EOF
	}}
	c.Hello = c.ExpectType("hello")
	return c
}

func ParseFrame(b []byte) (f Frame, err error) {
	err = json.Unmarshal(b, &f)
	return f, err
}

func (c *Client) Read() Frame {
	c.T.Helper()
	c.Conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	f, err := c.next()
	if err != nil {
		c.T.Fatal(err)
	}
	return f
}

// TryRead is read for a client whose connection may end.
func (c *Client) TryRead() (Frame, error) {
	c.Conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	return c.next()
}

// Abort makes Close send an RST.
func (c *Client) Abort() { _ = c.Conn.(*net.TCPConn).SetLinger(0) }

func (c *Client) ExpectType(typ string) Frame {
	c.T.Helper()
	f := c.Read()
	if f.Str("type") != typ {
		c.T.Fatalf("frame %v, want type %q", f, typ)
	}
	return f
}

func (c *Client) ExpectData(data string) Frame {
	c.T.Helper()
	f := c.Read()
	for f.Str("type") == "ping" && f.Str("pos") != "" { // the connection's groups have changed
		f = c.Read()
	}
	if got := fmt.Sprint(f["data"]); got != data {
		c.T.Fatalf("frame %v, want data %q", f, data)
	}
	return f
}

// Say sends a text message.
func (c *Client) Say(s string) {
	c.T.Helper()
	if err := wsutil.WriteClientText(c.Conn, []byte(s)); err != nil {
		c.T.Fatal(err)
	}
}

// idle lets the kernel and the loop work for about a millisecond.
func (r *Rig) idle() {
	for end := time.Now().Add(time.Millisecond); time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}
