package input_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
)

func TestAnswersToCommands(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u")
	f := func(command, typ, code, ref string) {
		t.Helper()
		if got := c.Ask(command, typ, code); fmt.Sprint(got["ref"]) != ref {
			t.Errorf("%s answered %v, want ref %s", command, got, ref)
		}
	}
	f(`{"type":"ping"}`, "pong", "", "<nil>")
	f(`{"type":"ping","ref":7}`, "pong", "", "7")
	f(`{"type":"ping","ref":"a\"b"}`, "pong", "", `a"b`)
	f(`{"type":"up","data":{"x":1},"ref":1}`, "error", "no_uplink", "1")
	f(`{"type":"ack","seq":1,"ref":2}`, "ok", "", "2")
	c.Say(`{"type":"ack","seq":1}`) // no answer
	f(`{"type":"ack","ref":3}`, "error", "missing_field", "3")
	f(`{"type":"fly","ref":4}`, "error", "unknown_type", "4")
	f(`{"type":"bind","ref":5}`, "error", "missing_field", "5")
	f(`{"type":"bind","group":"","ref":6}`, "error", "bad_field", "6")
	f(`[]`, "error", "bad_json", "<nil>")
	f(`{"type":`, "error", "bad_json", "<nil>")
	f(``, "error", "bad_json", "<nil>")
	r.Do(func() {
		if o := r.Node.Meters.Outcomes.Sample(0)[0]; o.Request != "command" || o.Reason != "bad_json" {
			t.Errorf("invalid commands are not counted: %+v", o)
		}
		if n := r.Conns.Totals.UplinkNo; n != 1 {
			t.Errorf("%d uplink frames counted, want 1", n)
		}
		if n := r.Conns.Totals.Received; n != 13 {
			t.Errorf("%d messages counted, want 13", n)
		}
	})
}

// A pong comes behind the frame that is under way, before all that waits.
func TestPongOvertakesTheBacklog(t *testing.T) {
	r := sessiontest.New(t)
	const n = 200
	c := r.Blocked("u", n, 4<<10)
	c.Send(string(wstest.Frame(true, 0, wstest.PingOp, "hurry")))
	sent := uint64(0)
	r.Do(func() { // as if one came right now
		sent = r.Conns.Totals.Delivered
		r.Out.Control(1, r.Conns.Conn(1), ws.AppendPong(nil, []byte("now")))
	})
	pongs := map[string]uint64{}
	for got := uint64(0); got < n; {
		if f := c.Frame(); f.Op == wstest.PongOp {
			pongs[string(f.Payload)] = got
		} else {
			got++
		}
	}
	if _, ok := pongs["hurry"]; !ok || len(pongs) != 2 {
		t.Errorf("pongs before the last message: %v", pongs)
	}
	if pongs["now"] > sent+1 {
		t.Errorf("%d messages before the pong, %d were in the socket", pongs["now"], sent)
	}
}

func TestViolationsCloseWithTheirCode(t *testing.T) {
	r := sessiontest.New(t, "read.message_bytes_max", "1KiB", "read.rate_max", "20")
	f := func(why push.CloseReason, frames ...[]byte) {
		t.Helper()
		c := r.RawWS("user=u")
		for _, b := range frames {
			c.Send(string(b))
		}
		c.ExpectClose(why)
		c.Close()
		r.Eventually("closed", func() bool { return r.Table.Live() == 0 })
		if rows := r.Node.Meters.Closed.List(push.CloseNone, 1); len(rows) != 1 || rows[0].Reason != why.String() || rows[0].Detail == "" && why != push.CloseReadRate {
			t.Errorf("closed: %+v, want %s", rows, why)
		}
	}
	f(push.CloseOversize, wstest.Frame(true, 0, wstest.Text, sessiontest.Pad(1025)))
	f(push.CloseOversize, wstest.Frame(false, 0, wstest.Text, sessiontest.Pad(1000)), wstest.Frame(true, 0, wstest.Continuation, sessiontest.Pad(25)))
	f(push.CloseUTF8, wstest.Frame(true, 0, wstest.Text, "\"\xff\""))
	f(push.CloseProtocol, []byte{0x81, 0x02, 'h', 'i'}) // not masked
	f(push.CloseProtocol, wstest.Frame(true, 4, wstest.Text, "x"))
	f(push.CloseProtocol, wstest.Frame(true, 0, wstest.Continuation, "x"))
	var many [][]byte
	for range 41 { // a burst, and another one for a slow machine
		many = append(many, wstest.Frame(true, 0, wstest.PongOp, ""), wstest.Frame(true, 0, wstest.Text, `{"type":"ack","seq":1}`))
	}
	f(push.CloseReadRate, many...)
	var pings [][]byte
	for range 41 {
		pings = append(pings, wstest.Frame(true, 0, wstest.PingOp, ""))
	}
	f(push.CloseReadRate, pings...)
	c := r.WS("user=u") // as large as may be
	c.Ask(`{"type":"ping","x":"`+sessiontest.Pad(1024-len(`{"type":"ping","x":""}`))+`"}`, "pong", "")
}

func TestReadRateIsWhatMayBeSent(t *testing.T) {
	f := func(rate int64, gapMS, count uint32, want bool) {
		t.Helper()
		r := sessiontest.New(t, "read.rate_max", fmt.Sprint(rate), "close.wait", "100ms")
		r.WS("user=u")
		r.Do(func() {
			all := true
			for range count {
				r.Conns.NowMS += gapMS
				all = all && r.In.Allowed(1)
			}
			if all != want {
				t.Errorf("%d messages %d ms apart at %d/s: allowed %v, want %v", count, gapMS, rate, all, want)
			}
		})
	}
	f(10, 0, 10, true)
	f(10, 0, 11, false)
	f(10, 101, 1000, true)
	f(10, 90, 1000, false)
	f(1, 1001, 100, true)
	f(1000, 1, 10000, true)
	f(60_000, 0, 60_000, true)
	f(0, 0, 100_000, true)
}

func TestBurstLetsAClientLeaveAllItsGroups(t *testing.T) {
	const rate, groups = 10, 30
	r := sessiontest.New(t, "read.rate_max", fmt.Sprint(rate), "close.wait", "100ms")
	query := "user=u"
	for i := range groups {
		query += fmt.Sprint("&group=g", i)
	}
	r.WS(query)
	r.Do(func() {
		r.Conns.NowMS += 60_000
		allowed := 0
		for r.In.Allowed(1) {
			allowed++
		}
		if want := 2*rate + groups; allowed != want { // the first allowance, and one refill
			t.Errorf("a burst of %d messages was allowed, want %d", allowed, want)
		}
	})
}

// Who asks and never reads is closed, and holds no more than the knob says.
func TestUnreadAnswersClose(t *testing.T) {
	r := sessiontest.New(t, "queue.control_bytes_max", "4KiB", "read.rate_max", "0")
	c := r.Blocked("u", 100, 8<<10)
	ping := string(wstest.Frame(true, 0, wstest.PingOp, strings.Repeat("p", 125)))
	for range 64 {
		if _, err := c.Conn.Write([]byte(ping)); err != nil {
			break
		}
	}
	r.Eventually("closed", r.Closed(push.CloseControl))
}

func TestBuffersOfTheNodeAreBounded(t *testing.T) {
	r := sessiontest.New(t, "conns.buffer_bytes_max", "1MiB", "read.message_bytes_max", "1MiB")
	var cs []*sessiontest.Raw
	for range 20 {
		c := r.RawWS("user=u")
		c.Send(string(wstest.Frame(false, 0, wstest.Text, sessiontest.Pad(100<<10))))
		cs = append(cs, c)
	}
	r.Eventually("some closed", r.Closed(push.CloseMemory))
	r.Eventually("the others wait", func() bool {
		n, used := r.Table.Live(), r.Conns.Buffers.Used()
		return n == 8 && used >= 8*100<<10 && used < 1<<20+128<<10
	})
	for _, c := range cs {
		c.Reset()
	}
	r.Eventually("buffers come back", func() bool { return r.Conns.Buffers.Used() == 0 })
}

// What a client might have sent at the rate before is no longer allowed.
func TestReadRateIsTurnedDown(t *testing.T) {
	r := sessiontest.New(t, "read.rate_max", "0")
	c := r.RawWS("user=u")
	f := func(n int) {
		t.Helper()
		for range n {
			c.Say(`{"type":"ping"}`)
		}
	}
	f(300)
	for range 300 {
		c.Frame()
	}
	r.SetKnob("read.rate_max", "60000")
	f(1)
	c.Frame()
	r.SetKnob("read.rate_max", "2")
	r.Do(func() { // no time passes for what comes in one turn
		r.In.SetRefilledNow(1)
		for i, want := range []bool{true, true, false} {
			if got := r.In.Allowed(1); got != want {
				t.Errorf("message %d at 2/s: %v", i+1, got)
			}
		}
	})
	c.ExpectClose(push.CloseReadRate)
	c.Close()
	r.Eventually("closed", r.Closed(push.CloseReadRate))
}
