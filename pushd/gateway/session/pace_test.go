package session

import (
	"bufio"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Two networks by a clock of our own: routers of one forget a connection after 70 s.
func TestHeartbeatsFindWhatANetworkBears(t *testing.T) {
	r := newRig(t, "heartbeat.interval_max", "100s", "queue.control_bytes_max", "60KiB")
	const cellular, wifi, fixed = 10, 11, 12 // slots up to
	for range cellular {
		r.rawWS("user=u&network=cellular")
	}
	told := r.ws("user=u&network=wifi")
	r.rawWS("user=u")
	r.do(func() {
		table, h := r.table, r.table.heartbeat
		begin, deaths := table.NowMS, 0
		for range 30 * 600 { // minutes of ticks
			table.NowMS += 100
			h.Sweep()
			for s := uint32(1); s <= fixed; s++ {
				c := &table.Conns[s]
				if c.Beats == 0 {
					continue
				}
				table.write(s, c)
				if s <= cellular && table.NowMS-table.LastSeen[s] > 70_000 { // and comes again
					deaths++
					c.Why = push.CloseHeartbeat
					h.Ended(s, c)
					h.Offer(s, c, push.NetworkCellular)
				}
				table.LastSeen[s], c.Beats, c.Asked, c.Why = table.NowMS, 0, 0, 0
			}
		}
		for s, want := range map[uint32]time.Duration{1: 62500 * time.Millisecond, wifi: 100 * time.Second, fixed: 25 * time.Second} {
			if got := h.Interval(s, &table.Conns[s]); got != want {
				t.Errorf("connection %d beats every %s, want %s", s, got, want)
			}
		}
		all, without := table.Totals, uint64(fixed*30*60/25)
		t.Logf("%d pings, %d saved, %d deaths", all.Pings, all.PingsSaved, deaths)
		if deaths > cellular || all.Pings > without*6/10 || all.Pings+all.PingsSaved < without*9/10 || all.Pings+all.PingsSaved > without*11/10 {
			t.Errorf("without adapting there are %d pings", without)
		}
		for s := range uint32(fixed) {
			table.LastSeen[s+1] = begin
		}
	})
	if f := told.expectType("ping"); f.num("ping_ms") != 37500 {
		t.Errorf("the client is told %v", f)
	}
	for query, want := range map[string]string{"&network=cellular": `"ping_ms":62500`, "&network=ethernet": `"ping_ms":25000`, "": `"ping_ms":25000`} {
		c := r.raw()
		c.write(request(push.ProtoWS, "user=v"+query))
		c.response(101)
		if hello := string(c.frame().Payload); !strings.Contains(hello, want) {
			t.Errorf("%q is offered %s", query, hello)
		}
	}
}

func TestADeadConnectionDoesNotLockItsUserOut(t *testing.T) {
	for _, p := range []push.Proto{push.ProtoWS, push.ProtoStream} {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "user.sessions_max", "2", "heartbeat.probe_timeout", "1s")
			r.do(func() { r.s.Doubt = r.table.Doubt })
			r.stream("user=u", "")
			dead := r.raw()
			dead.write(request(p, "user=u"))
			if _, err := dead.br.ReadString('}'); err != nil {
				t.Fatal(err)
			}
			dead.vanish()
			r.rawWS("user=u").expectClose(push.CloseSessions)
			r.eventually("found dead", r.closed(push.CloseHeartbeat))
			r.rawWS("user=u")
			if n := r.send("u", "1", slab.Meta{}); n != 2 {
				t.Errorf("%d connections, want the one that lives and the new one", n)
			}
		})
	}
}

func TestEachIsAdvisedWhenToComeBack(t *testing.T) {
	r := newRig(t, "reconnect.spread", "1m")
	times := map[string]bool{}
	for range 10 {
		c := r.raw()
		c.write(request(push.ProtoSSE, "user=u"))
		text, _ := bufio.NewReader(c.response(200).Body).ReadString('}')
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
