package outside

import (
	"math"
	"net/netip"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// A behavior advances a socket by one second.
type behavior func(*sockets.Socket)

func quiet(s *sockets.Socket) { s.LastSent, s.LastReceived = s.LastSent+1000, s.LastReceived+1000 }

func flowing(s *sockets.Socket) {
	s.Acked, s.Segments = s.Acked+uint64(s.Queued)+1000, s.Segments+50
	s.Queued, s.Unsent, s.Unread, s.LastSent, s.WindowClosed, s.Stopped = 0, 0, 0, 0, false, false
}

// reading is a client that takes out of the in bytes that the server writes.
func reading(in, out uint32) behavior {
	return func(s *sockets.Socket) {
		s.Acked, s.Queued = s.Acked+uint64(out), s.Queued+in-out
		s.Busy, s.RwndLimited = s.Busy+1e6, s.RwndLimited+1e6
		s.Unsent, s.WindowClosed = s.Queued, true
		if s.LastSent += 1000; out > 0 {
			s.LastSent = 0
		}
	}
}

func lossy(s *sockets.Socket)   { flowing(s); s.Resent += 5 }
func stopped(s *sockets.Socket) { s.Stopped = true }

func unreachable(s *sockets.Socket) {
	s.Queued, s.Expecting, s.LastAck, s.Busy = 100, true, s.LastAck+1000, s.Busy+1e6
}

// inFlight is a healthy connection with a segment on its way at every sample.
func inFlight(s *sockets.Socket) {
	s.Acked, s.Queued, s.Expecting, s.LastAck = s.Acked+100, 100, true, 5000
}

// unread is a server that reads out of the in bytes that the client sends.
func unread(in, out uint32) behavior {
	return func(s *sockets.Socket) { s.Received, s.Unread = s.Received+uint64(in), s.Unread+in-out }
}

// scene feeds a tracker with one sample a second.
type scene struct {
	*tracker
	all []sockets.Socket
}

func newScene(horizon float64, conns int) *scene {
	s := &scene{tracker: newTracker(horizon)}
	for i := range conns {
		s.all = append(s.all, sockets.Socket{Cookie: uint64(i + 1), Inode: 7, RTT: 20_000, Counters: sockets.Counters{Acked: 5e9},
			Local: netip.MustParseAddrPort("192.0.2.1:1883"), Peer: netip.AddrPortFrom(netip.MustParseAddr("::ffff:203.0.113.9"), uint16(51001+i))})
	}
	return s
}

// play advances socket i by how[i]. A socket without a behavior is missing from the samples.
func (s *scene) play(seconds int, how ...behavior) *scene {
	for range seconds {
		s.begin(float64(s.sample))
		for i, advance := range how {
			if advance != nil {
				advance(&s.all[i])
				s.add(&s.all[i])
			}
		}
		s.end()
	}
	return s
}

func (s *scene) first() row { return s.conns[1].row(s.tracker) }

func near(t *testing.T, what string, got, want float64) {
	t.Helper()
	if math.Abs(got-want) > 0.02*want+0.01 {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func TestSamplesLeadToTheVerdict(t *testing.T) {
	f := func(name string, how behavior, kind why.Kind, cause string) {
		t.Helper()
		for _, horizon := range []float64{live, forever} {
			if got := newScene(horizon, 1).play(8, how).first().HeldBy; got != (why.Reason{Kind: kind, Cause: cause}) {
				t.Errorf("%s, horizon %g: %v, want %s/%s", name, horizon, got, kind, cause)
			}
		}
	}
	f("quiet", quiet, why.Healthy, "")
	f("flowing", flowing, why.Healthy, "")
	f("always in flight", inFlight, why.Healthy, "")
	f("input read promptly", func(s *sockets.Socket) { s.Received, s.Unread = s.Received+100, 50 }, why.Healthy, "")
	f("stalled", reading(1000, 0), why.Client, why.Stalled)
	f("slow", reading(2000, 1000), why.Client, why.Slow)
	f("lossy", lossy, why.Network, why.Loss)
	f("unreachable", unreachable, why.Network, why.Silent)
	f("stopped", stopped, why.Server, why.Stopped)
	f("hung", unread(100, 0), why.Server, why.NotReading)
	f("falling behind", unread(100, 30), why.Server, why.NotReading)
	f("not accepted", func(s *sockets.Socket) { s.Inode = 0 }, why.Server, why.NotAccepting)
}

func TestLiveVerdictsFollowRecovery(t *testing.T) {
	for _, how := range []behavior{reading(1000, 0), lossy, stopped, unread(100, 0)} {
		s := newScene(live, 1).play(200, flowing).play(6, how)
		if s.first().HeldBy.Kind == why.Healthy {
			t.Errorf("6 s of trouble are not seen: %+v", s.first())
		}
		if r := s.play(12, flowing).first(); r.HeldBy.Kind != why.Healthy {
			t.Errorf("12 s after the trouble: %+v", r)
		}
	}
}

func TestRatesDecay(t *testing.T) {
	young := newScene(live, 1).play(3, flowing).first().Out
	near(t, "the 1 s rate after 2 s", young.S1, 1000)
	near(t, "the 100 s rate after 2 s", young.S100, 1000)

	s := newScene(live, 1).play(1000, flowing).play(10, quiet)
	near(t, "the 1 s rate after 10 quiet seconds", s.first().Out.S1, 1000*math.Exp(-10))
	near(t, "the 10 s rate", s.first().Out.S10, 1000*math.Exp(-1))
	near(t, "the 100 s rate", s.first().Out.S100, 1000*math.Exp(-0.1))
	near(t, "the 1 s rate when traffic resumes", s.play(1, flowing).first().Out.S1, 1000*(1-math.Exp(-1)))
}

func TestWaitAndDrain(t *testing.T) {
	s := newScene(live, 1)
	s.all[0].Queued = 3e6
	r := s.play(10, reading(100_000, 200_000)).first()
	near(t, "the wait for 2 MB at 200 KB/s", r.Wait.Seconds, 10)
	near(t, "the drain of 2 MB at 100 KB/s net", r.Drain.Seconds, 20)

	if r := newScene(live, 1).play(10, reading(200_000, 100_000)).first(); r.Drain.State != "growing" {
		t.Errorf("a growing queue: %+v", r.Drain)
	}
	near(t, "the wait of a segment in flight", newScene(live, 1).play(10, inFlight).first().Wait.Seconds, 0.02)

	s = newScene(live, 1)
	s.all[0].LastSent, s.all[0].RwndLimited = 46_000, 46e6
	near(t, "the wait of a client that stalled before the first sample", s.play(2, reading(1000, 0)).first().Wait.Seconds, 48)
}

func TestConnectionsOpenAndClose(t *testing.T) {
	s := newScene(live, 2)
	s.all[1].Acked = 0
	s.play(2, flowing).play(1, nil, flowing).play(1, flowing, flowing) // one dump skips the first socket
	if want := (totals{opened: 1, written: 4000, acked: 4000, segments: 200}); s.totals != want {
		t.Errorf("totals %+v, want %+v", s.totals, want)
	}
	if s.play(2, flowing); s.totals.closed != 1 || len(s.conns) != 1 {
		t.Errorf("%d closed and %d remembered, want 1 and 1", s.totals.closed, len(s.conns))
	}
}

func TestTopTable(t *testing.T) {
	s := newScene(live, 4).play(100, flowing, flowing, flowing, quiet).play(48, flowing, reading(62_500, 0), lossy, quiet)
	doc := topDoc{summary: summary{Server: "mosquitto", Connections: 4, WithQueue: 1, OverSeconds: s.now}, Rows: s.top(topQuery{by: "wait", n: 20})}
	want := `mosquitto  4 connections, 1 queued; from the kernel's sockets
PEER               QUEUED    OUT 1s       10s      100s  WAIT  DRAIN  HELD BY
203.0.113.9:51002  3.0 MB         –     8 B/s   505 B/s   48s  never  client
203.0.113.9:51003       –  1.0 KB/s  1.0 KB/s  1.0 KB/s     –      –  network

See the evidence: pushctl why --pid 7 203.0.113.9:51002`
	if got := strings.Join(doc.lines("--pid 7", 0, false, table.Style{}), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	f := func(by string, n int, ports string) {
		t.Helper()
		got := ""
		for _, r := range s.top(topQuery{by: by, window: 10, n: n}) {
			got += r.Peer[len(r.Peer)-1:]
		}
		if got != ports {
			t.Errorf("by %s: connections %s, want %s", by, got, ports)
		}
	}
	f("queued", 9, "2")
	f("drain", 9, "2")
	f("in", 1, "2")
	f("out", 9, "132")
	f("rtt", 9, "1234")
}

func TestWhyExplainsEachCauseOnce(t *testing.T) {
	stalled := reading(1000, 0)
	s := newScene(forever, 4).play(3, flowing, stalled, lossy, lossy).play(20, flowing, nil, lossy, lossy)
	doc := s.explain(summary{Processes: 1}, netip.AddrPort{})
	if doc.Kind != why.Network || len(doc.Explained) != 2 || doc.Explained[0].Cause != why.Stalled || !doc.Explained[0].Closed {
		t.Errorf("two lossy connections and a stalled connection that has closed: %+v", doc)
	}
	f := func(text string, want int) {
		t.Helper()
		peer, err := parsePeer(text)
		if got := len(s.explain(summary{Processes: 1}, peer).Explained); err != nil || got != want {
			t.Errorf("peer %s: %d connections, %v; want %d", text, got, err, want)
		}
	}
	f("203.0.113.9", 4)
	f("203.0.113.9:51001", 1)
	f("[::ffff:203.0.113.9]:51001", 1)
	f("203.0.113.8", 0)
}
