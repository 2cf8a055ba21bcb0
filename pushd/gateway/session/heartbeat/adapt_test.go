package heartbeat_test

import (
	"bufio"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Two networks by a clock of our own: routers of one forget a connection after 70 s.
func TestHeartbeatsFindWhatANetworkBears(t *testing.T) {
	r := sessiontest.New(t, "heartbeat.interval_max", "100s", "queue.control_bytes_max", "60KiB")
	const cellular, wifi, fixed = 10, 11, 12 // slots up to
	for range cellular {
		r.RawWS("user=u&network=cellular")
	}
	told := r.WS("user=u&network=wifi")
	r.RawWS("user=u")
	r.Do(func() {
		h := r.Heartbeat
		begin, deaths := r.Conns.NowMS, 0
		for range 30 * 600 { // minutes of ticks
			r.Conns.NowMS += 100
			h.Sweep()
			for s := uint32(1); s <= fixed; s++ {
				c := r.Conns.Conn(s)
				if !h.Pinged(s) {
					continue
				}
				r.Out.Flush(s, c)
				if s <= cellular && h.IdleMS(s) > 70_000 { // and comes again
					deaths++
					c.Why = push.CloseHeartbeat
					h.Ended(s, c)
					h.Offer(s, c, push.NetworkCellular)
				}
				h.Received(s)
				h.Answered(s)
				c.Why = 0
			}
		}
		for s, want := range map[uint32]time.Duration{1: 62500 * time.Millisecond, wifi: 100 * time.Second, fixed: 25 * time.Second} {
			if got := h.Interval(s, r.Conns.Conn(s)); got != want {
				t.Errorf("connection %d beats every %s, want %s", s, got, want)
			}
		}
		all, without := r.Conns.Totals, uint64(fixed*30*60/25)
		t.Logf("%d pings, %d saved, %d deaths", all.Pings, all.PingsSaved, deaths)
		if deaths > cellular || all.Pings > without*6/10 || all.Pings+all.PingsSaved < without*9/10 || all.Pings+all.PingsSaved > without*11/10 {
			t.Errorf("without adapting there are %d pings", without)
		}
		r.Conns.NowMS = begin
		for s := range uint32(fixed) {
			h.Seen(s + 1)
		}
	})
	if f := told.ExpectType("ping"); f.Num("ping_ms") != 37500 {
		t.Errorf("the client is told %v", f)
	}
	for query, want := range map[string]string{"&network=cellular": `"ping_ms":62500`, "&network=ethernet": `"ping_ms":25000`, "": `"ping_ms":25000`} {
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoWS, "user=v"+query))
		c.Response(101)
		if hello := string(c.Frame().Payload); !strings.Contains(hello, want) {
			t.Errorf("%q is offered %s", query, hello)
		}
	}
}

func TestADeadConnectionDoesNotLockItsUserOut(t *testing.T) {
	for _, p := range []push.Proto{push.ProtoWS, push.ProtoStream} {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			var table *session.Table
			doubt := func(s *conn.Shared) { s.Doubt = func(h push.Handle) { table.Doubt(h) } }
			r := sessiontest.StartWith(t, false, doubt, "user.sessions_max", "2", "heartbeat.probe_timeout", "1s")
			r.Do(func() { table = r.Table })
			r.Stream("user=u", "")
			dead := r.Raw()
			dead.Send(sessiontest.Request(p, "user=u"))
			if _, err := dead.Reader.ReadString('}'); err != nil {
				t.Fatal(err)
			}
			vanish(dead)
			r.RawWS("user=u").ExpectClose(push.CloseSessions)
			r.Eventually("found dead", r.Closed(push.CloseHeartbeat))
			r.RawWS("user=u")
			if n := r.Send("u", "1", slab.Meta{}); n != 2 {
				t.Errorf("%d connections, want the one that lives and the new one", n)
			}
		})
	}
}

func TestEachIsAdvisedWhenToComeBack(t *testing.T) {
	r := sessiontest.New(t, "reconnect.spread", "1m")
	times := map[string]bool{}
	for range 10 {
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoSSE, "user=u"))
		text, _ := bufio.NewReader(c.Response(200).Body).ReadString('}')
		m := regexp.MustCompile(`(?s)^retry: (\d{1,5})\n.*"retry_ms":(\d+)`).FindStringSubmatch(text)
		if m == nil || m[1] != m[2] {
			t.Fatalf("%q", text)
		}
		times[m[1]] = true
	}
	if len(times) < 5 {
		t.Errorf("advice: %v", times)
	}
}
