package session_test

import (
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// open connects a client of any transport and reads up to its hello.
func open(r *sessiontest.Rig, p push.Proto, query string) *sessiontest.Client {
	r.T.Helper()
	switch p {
	case push.ProtoWS:
		return r.WS(query)
	case push.ProtoSSE:
		return r.Stream(query, "text/event-stream")
	case push.ProtoPoll:
		return r.Stream(query+"&poll=30", "*/*")
	}
	return r.Stream(query, "*/*")
}

// ended expects the goodbye of a transport without Close frames, and the end.
func ended(c *sessiontest.Client, why push.CloseReason) {
	c.T.Helper()
	if f := c.ExpectType("close"); f.Num("code") != int(why.Code()) || f.Str("reason") != why.String() {
		c.T.Fatalf("told %v, want %d %s", f, why.Code(), why)
	}
	if f, err := c.TryRead(); err == nil {
		c.T.Fatalf("after the goodbye: %v", f)
	}
}

func closeFrame(code uint16, reason string) string {
	return string(wstest.Frame(true, 0, wstest.CloseOp, string(binary.BigEndian.AppendUint16(nil, code))+reason))
}

func TestClientSaysGoodbye(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m")
	f := func(echo []byte, pieces ...string) {
		t.Helper()
		c := r.RawWS("user=u")
		for i, p := range pieces {
			if i > 0 { // the first piece must have been read alone
				r.Eventually("piece read", func() bool { return len(r.State(1).In) > 0 })
			}
			c.Send(p)
		}
		if got := c.Frame(); got.Op != wstest.CloseOp || string(got.Payload) != string(echo) {
			t.Errorf("answer %d %q, want a close with % x", got.Op, got.Payload, echo)
		}
		if rest := c.Rest(); rest != "" {
			t.Errorf("after the close: %q", rest)
		}
		r.Eventually("closed", func() bool { return r.Table.Live() == 0 })
	}
	f([]byte{0x03, 0xe8}, closeFrame(1000, "bye"))
	f([]byte{0x0f, 0xa1}, closeFrame(4001, ""))
	f([]byte{0x03, 0xe8}, string(wstest.Frame(true, 0, wstest.CloseOp, "")))
	bye := closeFrame(1001, "going away")
	f([]byte{0x03, 0xe9}, bye[:4], bye[4:])
	f([]byte{0x03, 0xe9}, bye[:len(bye)-1], bye[len(bye)-1:])
	if n := r.Node.Meters.Closed.Totals()[push.CloseClient]; n != 5 {
		t.Errorf("%d closed by the client, want 5", n)
	}
}

func TestClientLeavesWithoutAWord(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m")
	for i, p := range sessiontest.Protos {
		f := func(how string, leave func(c *net.TCPConn)) {
			t.Helper()
			c := open(r, p, "user=u")
			leave(c.Conn.(*net.TCPConn))
			r.Eventually(p.String()+" "+how, func() bool { return r.Table.Live() == 0 })
		}
		f("closed", func(c *net.TCPConn) { c.Close() })
		f("half closed", func(c *net.TCPConn) { _ = c.CloseWrite() })
		f("reset", func(c *net.TCPConn) { _ = c.SetLinger(0); c.Close() })
		if n := r.Node.Meters.Closed.Totals()[push.CloseGone]; int(n) != 3*(i+1) {
			t.Errorf("%s: %d gone, want %d", p, n, 3*(i+1))
		}
	}
	c := r.RawWS("user=u")
	r.Send("u", "1", slab.Meta{})
	r.Eventually("sent", func() bool { return r.Conns.Totals.Delivered == 1 })
	_ = c.Conn.(*net.TCPConn).CloseWrite()
	c.Frame()
	if rest := c.Rest(); rest != "" { // it reads to the end what was sent before
		t.Errorf("after the message: %q", rest)
	}
}

func kick(r *sessiontest.Rig, why push.CloseReason) (n int) {
	r.T.Helper()
	r.Do(func() {
		for s := uint32(1); s < r.Conns.High(); s++ {
			if r.Conns.Conn(s).State() != conn.StateFree && r.Table.Kick(r.Conns.Handle(s), why) {
				n++
			}
		}
	})
	return n
}

func TestKick(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m")
	for _, p := range sessiontest.Protos[1:] {
		c := open(r, p, "user=u")
		kick(r, push.CloseKicked)
		ended(c, push.CloseKicked)
		c.Conn.Close()
		r.Eventually(p.String()+" closed", func() bool { return r.Table.Live() == 0 })
	}
	c := r.RawWS("user=u")
	if n := kick(r, push.CloseKicked); n != 1 {
		t.Errorf("kicked %d", n)
	}
	if n := kick(r, push.CloseKicked); n != 0 {
		t.Errorf("kicked %d that were on their way out", n)
	}
	c.ExpectClose(push.CloseKicked)
	c.Close()
	h := r.Raw() // not yet asked for anything
	r.Eventually("accepted", func() bool { return r.Conns.Totals.Open[push.ProtoNone] == 1 })
	kick(r, push.CloseKicked)
	if rest := h.Rest(); rest != "" {
		t.Errorf("told %q", rest)
	}
	r.Eventually("all closed", func() bool { return r.Table.Live() == 0 })
	if n := r.Node.Meters.Closed.Totals()[push.CloseKicked]; n != 5 {
		t.Errorf("%d kicked, want 5", n)
	}
}

// The client's answer to our Close ends the connection, in however many pieces
// it comes; what it sent before it had ours is skipped.
func TestAnswerToOurClose(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m")
	f := func(pieces ...string) {
		t.Helper()
		c := r.RawWS("user=u")
		kick(r, push.CloseKicked)
		c.ExpectCloseFrame(push.CloseKicked)
		for _, p := range pieces {
			in := uint64(0)
			r.Do(func() { in = r.Conns.Totals.BytesIn })
			c.Send(p)
			r.Eventually("read", func() bool { return r.Conns.Totals.BytesIn == in+uint64(len(p)) })
		}
		r.Eventually("closed", func() bool { return r.Table.Live() == 0 })
	}
	bye := closeFrame(4001, "")
	ping := string(wstest.Frame(true, 0, wstest.PingOp, "late"))
	text := string(wstest.Frame(true, 0, wstest.Text, `{"type":"ping"}`))
	f(bye)
	f(bye[:1], bye[1:])
	f(bye[:7], bye[7:])
	f(ping + text + bye)
	f(text[:9], text[9:]+bye[:3], bye[3:])
}

func TestCloseWaitEndsAClientThatDoesNotAnswer(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "100ms")
	for _, p := range sessiontest.Protos {
		c := open(r, p, "user=u")
		kick(r, push.CloseKicked)
		r.Eventually(p.String()+" closed", func() bool { return r.Table.Live() == 0 })
		c.Conn.Close()
	}
	if n := r.Node.Meters.Closed.Totals()[push.CloseKicked]; n != 4 {
		t.Errorf("%d kicked, want 4", n)
	}
}

// What waits is still delivered before a kick, an expiry and a drain.
func TestBacklogIsFlushedBeforeTheGoodbye(t *testing.T) {
	const n = 100
	f := func(why push.CloseReason) {
		t.Helper()
		r := sessiontest.New(t, "close.wait", "1m")
		c := r.Blocked("u", n, 8<<10)
		kick(r, why)
		for i := 1; i <= n; i++ {
			if f := c.Frame(); !strings.HasPrefix(string(f.Payload), fmt.Sprintf(`{"seq":%d,"data"`, i)) {
				t.Fatalf("%s: frame %d is %d %.40q", why, i, f.Op, f.Payload)
			}
		}
		c.ExpectClose(why)
	}
	f(push.CloseKicked)
	f(push.CloseExpired)
	f(push.CloseDrain)
}

func TestDrain(t *testing.T) {
	const window = 300 * time.Millisecond
	r := sessiontest.New(t, "close.wait", "1m")
	var others []*sessiontest.Client
	for _, p := range sessiontest.Protos[1:] {
		others = append(others, open(r, p, "user=u"))
	}
	w := r.RawWS("user=u")
	silent := r.Raw()
	r.Eventually("accepted", func() bool { return r.Table.Live() == 5 })
	r.Do(func() { r.Table.Drain(window, time.Hour) })
	drained := func(f sessiontest.Frame) {
		t.Helper()
		if f.Str("type") != "drain" || f.Num("after_ms") < 0 || f.Num("after_ms") > int(window/time.Millisecond) {
			t.Errorf("told %v, want drain within %v", f, window)
		}
	}
	for _, c := range others {
		drained(c.Read())
		ended(c, push.CloseDrain)
		c.Conn.Close()
	}
	f, err := sessiontest.ParseFrame(w.Frame().Payload)
	if err != nil {
		t.Fatal(err)
	}
	drained(f)
	w.ExpectClose(push.CloseDrain)
	w.Close()
	if rest := silent.Rest(); rest != "" {
		t.Errorf("told %q", rest)
	}
	r.Eventually("all closed", func() bool { return r.Table.Live() == 0 })
	if n := r.Node.Meters.Closed.Totals()[push.CloseDrain]; n != 5 {
		t.Errorf("%d drained, want 5", n)
	}
	if c, err := net.Dial("tcp", r.Addr); err == nil {
		c.Close()
		t.Error("a drained loop takes connections")
	}
}

// A client that polls on a kept connection is not served for ever either.
func TestDrainEndsKeptPolls(t *testing.T) {
	r := sessiontest.New(t, "handshake.timeout", "2m")
	c := r.Raw()
	c.Ask("user=u")
	r.Eventually("poll waits", r.Waiting(1))
	r.Do(func() { r.Table.Drain(time.Minute, time.Hour) })
	r.Eventually("told", func() bool { return !r.Table.DrainStepping() })
	r.Send("u", "1", slab.Meta{})
	frames, _ := c.Answer()
	if len(frames) != 2 || frames[0].Str("type") != "drain" || frames[1].Num("data") != 1 {
		t.Errorf("answer %v", frames)
	}
	if rest := c.Rest(); rest != "" {
		t.Errorf("after the answer: %q", rest)
	}
}

// Firefox discards the last frames if the socket ends before it has sent its Close frame.
func TestSocketStaysOpenUntilTheClientHasAnsweredTheClose(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m")
	c := r.RawWS("user=u")
	kick(r, push.CloseKicked)
	c.ExpectCloseFrame(push.CloseKicked)
	for range 3 { // the half-close would follow in the next iteration
		r.Do(func() {
			if r.Conns.Conn(1).Is(conn.FlagShut) {
				t.Error("the node has closed its half of the socket")
			}
		})
	}
	c.Send(closeFrame(4001, ""))
	if rest := c.Rest(); rest != "" {
		t.Errorf("after the close: %q", rest)
	}
}

func TestDrainDoesNotWaitForSleepingClients(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m")
	asleep := r.RawWS("user=asleep")
	r.Blocked("full", 100, 8<<10)
	r.Do(func() { r.Table.Drain(0, 0) })
	r.Eventually("all closed", func() bool { return r.Table.Live() == 0 })
	asleep.ExpectCloseFrame(push.CloseDrain) // it finds the goodbye when it wakes
	if n := r.Node.Meters.Closed.Totals()[push.CloseDrain]; n != 2 {
		t.Errorf("%d drained, want 2", n)
	}
}
