package heartbeat_test

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestQuietClientIsAskedAndStaysIfItAnswers(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "heartbeat.ws.interval", "1s", "heartbeat.ws.timeout", "2s")
	c := r.RawWS("user=u")
	for i := range 3 { // longer than the timeout
		if f := c.Frame(); f.Op != wstest.PingOp || len(f.Payload) != 0 {
			t.Fatalf("frame %d is %d %q, want a ping", i, f.Op, f.Payload)
		}
		c.Send(string(wstest.Frame(true, 0, wstest.PongOp, "")))
	}
	if n := r.Node.Meters.Closed.Totals()[push.CloseHeartbeat]; n != 0 {
		t.Errorf("%d closed", n)
	}
}

// The hello frame promises something every ping_ms: a ping to quiet clients
// then at the latest, and not many more than that.
func TestPingsKeepTheirPromise(t *testing.T) {
	f := func(clients int) {
		t.Helper()
		r := sessiontest.New(t)
		for range clients {
			r.RawWS("user=u")
		}
		const interval, tick, rounds = 25_000, 100, 4
		r.Do(func() { // a clock of our own
			last, total := make([]uint32, clients+1), uint64(0)
			for s := uint32(1); s <= uint32(clients); s++ {
				r.Heartbeat.Seen(s)
				last[s] = r.Conns.NowMS
			}
			for range rounds * interval / tick {
				r.Conns.NowMS += tick
				before := r.Conns.Totals.Pings
				r.Heartbeat.Sweep()
				total += r.Conns.Totals.Pings - before
				for s := uint32(1); s <= uint32(clients); s++ {
					if r.Heartbeat.Pinged(s) {
						if gap := r.Conns.NowMS - last[s]; gap > interval {
							t.Fatalf("%d clients: one heard nothing for %d ms", clients, gap)
						}
						r.Heartbeat.Received(s)
						last[s] = r.Conns.NowMS
					}
				}
			}
			if most := float64(rounds*clients) * 1.1; float64(total) > most {
				t.Errorf("%d clients were asked %d times in %d intervals", clients, total, rounds)
			}
		})
	}
	for _, n := range []int{1, 2, 124, 125, 249, 250, 251, 400} {
		f(n)
	}
}

// One that does not answer is asked once per interval, then told and closed.
func TestSilentClientIsClosed(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "heartbeat.ws.interval", "1s", "heartbeat.ws.timeout", "2500ms")
	c := r.RawWS("user=u")
	pings := 0
	f := c.Frame()
	for ; f.Op == wstest.PingOp; f = c.Frame() {
		pings++
	}
	if pings < 1 || pings > 2 {
		t.Errorf("asked %d times in 2.5 intervals, at most 2 will do", pings)
	}
	if f.Op != wstest.CloseOp || string(f.Payload[2:]) != "heartbeat" {
		t.Errorf("then %d %q, want a close", f.Op, f.Payload)
	}
	c.Close()
	r.Eventually("closed", r.Closed(push.CloseHeartbeat))
}

func TestClientIsPingedBeforeItIsClosedAfterAStall(t *testing.T) {
	r := sessiontest.New(t)
	c := r.RawWS("user=u")
	r.Do(func() {
		now := r.Conns.NowMS
		r.Conns.NowMS -= 100_000
		r.Heartbeat.Received(1)
		r.Conns.NowMS = now
	})
	if f := c.Frame(); f.Op != wstest.PingOp {
		t.Fatalf("the first frame after the stall is %d %q, want a ping", f.Op, f.Payload)
	}
}

func TestClientsWithAFullSocketAreClosed(t *testing.T) {
	for _, p := range sessiontest.Protos[:3] {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t, "heartbeat."+p.String()+".interval", "1s", "heartbeat."+p.String()+".timeout", "1500ms")
			r.Reluctant(p, 16<<10)
			for range 20 {
				r.Send("u", `"`+sessiontest.Pad(32<<10)+`"`, slab.Meta{})
			}
			r.Full()
			r.Eventually("closed", r.Closed(push.CloseHeartbeat))
			if n := len(r.Node.Meters.Closed.List(push.CloseNone, 0)); n != 1 {
				t.Errorf("%d closed, want 1", n)
			}
		})
	}
}

func TestQuietStreamsHearPings(t *testing.T) {
	f := func(t *testing.T, p push.Proto, want string) {
		t.Parallel()
		r := sessiontest.New(t, "heartbeat."+p.String()+".interval", "1s", "heartbeat."+p.String()+".timeout", "1500ms")
		c := r.Raw()
		c.Send(sessiontest.Request(p, "user=u"))
		lines := bufio.NewScanner(c.Response(200).Body)
		for pings := 0; pings < 2; {
			if !lines.Scan() {
				t.Fatalf("%s ended: %v", p, lines.Err())
			}
			if line := lines.Text(); line == want {
				pings++
			} else if strings.HasPrefix(line, ":") || strings.Contains(line, `"ping"`) {
				t.Fatalf("%s: line %q", p, line)
			}
		}
		if n := r.Node.Meters.Closed.Totals()[push.CloseHeartbeat]; n != 0 {
			t.Errorf("%d closed", n)
		}
	}
	t.Run("sse", func(t *testing.T) { f(t, push.ProtoSSE, ":") })
	t.Run("stream", func(t *testing.T) { f(t, push.ProtoStream, `{"type":"ping"}`) })
}

// A client that takes bytes slowly is alive.
func TestSlowButReadingClientStays(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "heartbeat.stream.timeout", "2s", "heartbeat.stream.interval", "1s", "queue.bytes_max", "8MiB")
	c := r.Reluctant(push.ProtoStream, 16<<10)
	const n = 60
	for range n {
		r.Send("u", `"`+sessiontest.Pad(32<<10)+`"`, slab.Meta{})
	}
	r.Full()
	piece := make([]byte, 64<<10)
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		if _, err := io.ReadFull(c.Reader, piece); err != nil {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond)
	}
	if n := r.Node.Meters.Closed.Totals()[push.CloseHeartbeat]; n != 0 {
		t.Errorf("%d closed", n)
	}
}

func TestRoundTripTimeIsSampled(t *testing.T) {
	r := sessiontest.New(t, "heartbeat.ws.interval", "1s")
	r.WS("user=u")
	r.Eventually("sampled", func() bool { return r.Conns.Cols.RTT[1] > 0 })
}
