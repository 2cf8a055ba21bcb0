package why

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// calm is a connection that nobody holds back, on a node that is never late.
func calm() *pushdapi.Watched {
	w := &pushdapi.Watched{OverSeconds: 5, Looks: 199, UsualIn: 20, Offered: 100, Delivered: 100, BytesOut: 20_000,
		Place: pushdapi.Place{PID: 4711}}
	w.Conn.Conn, w.Conn.User, w.Conn.Node, w.Conn.Proto, w.Conn.Peer = "3.1f20.2", "u-1", "gw-1", "ws", "203.0.113.7:51234"
	w.Conn.AgeSeconds, w.Conn.QueueLimit = 3600, 512
	w.Conn.Rates.In = pushdapi.Windows{S1: 20, S10: 20, S100: 20}
	w.Socket = &pushdapi.WatchedSocket{Busy: 0.01, Segments: 100, AckedBytes: 24_000, RTTMax: 0.03}
	w.Loop = pushdapi.WatchedLoop{LateMean: 0.0006, Late: pushdapi.Quantiles{P50: 0.0003, P99: 0.004}, Turn: pushdapi.Quantiles{P99: 0.0004}, Turns: 900, TurnSeconds: 0.03}
	w.Process = pushdapi.WatchedProcess{Cores: 2, CPUSeconds: 0.4, RunQueueSeconds: 0.05, GCCycles: 1, GCShare: 0.01, GCPauseMax: 0.0001}
	return w
}

// seen changes a calm connection.
func seen(edit func(*pushdapi.Watched)) Evidence {
	w := calm()
	edit(w)
	return Evidence{Seen: w}
}

// queue makes messages wait.
func queue(w *pushdapi.Watched, first, last int64, oldest float64) {
	w.Queue = pushdapi.WatchedQueue{First: first, Last: last, Max: max(first, last), OldestSeconds: oldest, Waiting: 1}
}

// clientSlow closes the client's window for a share of the time.
func clientSlow(w *pushdapi.Watched, share float64, acked uint64) {
	queue(w, 300, 390, 20)
	w.Delivered = 10
	*w.Socket = pushdapi.WatchedSocket{Busy: 1, RwndLimited: share, Segments: 30, AckedBytes: acked, Unsent: 1, UnsentMax: 33_000, RTTMax: 0.2}
}

// nodeLate makes the loop late.
func nodeLate(w *pushdapi.Watched, mean, p99 float64) {
	w.Loop.LateMean, w.Loop.Late.P99 = mean, p99
}

func TestJudge(t *testing.T) {
	f := func(name string, e Evidence, kind Kind, cause string) {
		t.Helper()
		v := Judge(e)
		if v.Kind != kind || v.Cause != cause {
			t.Errorf("%s: %s %s (held %.2f), want %s %s\n%s", name, v.Kind, v.Cause, v.Held, kind, cause, v.Sentence)
		}
	}
	f("nothing known", Evidence{}, Unsure, "")
	f("calm", seen(func(*pushdapi.Watched) {}), Healthy, "")
	f("nothing sent", seen(func(w *pushdapi.Watched) { w.Offered, w.Delivered, w.UsualIn = 0, 0, 0 }), Healthy, "")
	f("queued for a moment", seen(func(w *pushdapi.Watched) { queue(w, 0, 3, 0.02) }), Healthy, "")
	f("one blip of the loop", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.002, 0.05) }), Healthy, "")
	f("a burst that it takes", seen(func(w *pushdapi.Watched) { w.Offered, w.Delivered = 2000, 2000 }), Healthy, "")
	f("window closed at times, nothing waits", seen(func(w *pushdapi.Watched) { w.Socket.RwndLimited = 0.5 }), Healthy, "")
	f("no socket, nothing waits", seen(func(w *pushdapi.Watched) { w.Socket = nil }), Healthy, "")

	f("slow reader", seen(func(w *pushdapi.Watched) { clientSlow(w, 0.94, 6000) }), Client, Slow)
	f("stalled reader", seen(func(w *pushdapi.Watched) { clientSlow(w, 1, 0); w.Delivered = 0 }), Client, Stalled)
	f("probes of a closed window", seen(func(w *pushdapi.Watched) {
		clientSlow(w, 0, 0)
		w.Delivered, w.Socket.ProbesMax = 0, 1
	}), Client, Stalled)
	f("slow reader of a young connection", seen(func(w *pushdapi.Watched) {
		clientSlow(w, 0.9, 6000)
		w.Conn.AgeSeconds, w.UsualIn = 9, 0
	}), Client, Slow)
	f("slow reader to which nothing was sent before", seen(func(w *pushdapi.Watched) {
		clientSlow(w, 0.9, 6000)
		w.UsualIn, w.Offered, w.Delivered = 0, 500, 5
	}), Client, Slow)
	f("slow reader, some segments sent again", seen(func(w *pushdapi.Watched) {
		clientSlow(w, 0.95, 6000)
		w.Socket.Resent = 4
	}), Client, Slow)
	f("slow reader on a node that is a little late", seen(func(w *pushdapi.Watched) {
		clientSlow(w, 0.95, 6000)
		nodeLate(w, 0.02, 0.15)
	}), Client, Slow)

	f("reads late, hidden by the kernels", seen(func(w *pushdapi.Watched) { w.Conn.LateSeconds = 5 }), Client, Slow)
	f("reads late, on a node that is late too", seen(func(w *pushdapi.Watched) {
		w.Conn.LateSeconds = 6
		nodeLate(w, 0.02, 0.15)
	}), Client, Slow)
	f("owes an answer, but nothing was sent", seen(func(w *pushdapi.Watched) { w.Conn.LateSeconds, w.Delivered = 5, 0 }), Healthy, "")
	f("owes an answer as long as the round trip takes", seen(func(w *pushdapi.Watched) { w.Conn.LateSeconds, w.Socket.RTTMax = 1.2, 0.9 }), Healthy, "")
	f("owes an answer because its host is gone", seen(func(w *pushdapi.Watched) {
		w.Conn.LateSeconds = 5
		*w.Socket = pushdapi.WatchedSocket{Busy: 1, Segments: 3, Resent: 2, Unsent: 1, SilentMax: 4.9, RTTMax: 0.2}
	}), Network, Silent)

	f("reads in bursts: sent twice, lost nothing", seen(func(w *pushdapi.Watched) { w.Socket.Resent, w.Socket.Needless = 23, 23 }), Healthy, "")
	f("lossy link", seen(func(w *pushdapi.Watched) { queue(w, 0, 9, 0.8); w.Socket.Resent, w.Socket.Busy = 12, 0.7 }), Network, Loss)
	f("a little loss", seen(func(w *pushdapi.Watched) { w.Socket.Segments, w.Socket.Resent = 1000, 2 }), Healthy, "")
	f("host gone", seen(func(w *pushdapi.Watched) {
		queue(w, 40, 140, 9)
		*w.Socket = pushdapi.WatchedSocket{Busy: 1, Segments: 3, Resent: 2, Unsent: 1, SilentMax: 4.9, RTTMax: 0.2}
		w.Delivered = 0
	}), Network, Silent)
	f("thin link", seen(func(w *pushdapi.Watched) {
		queue(w, 40, 140, 3)
		w.Socket.Busy, w.Socket.Unsent, w.Socket.UnsentMax = 1, 1, 33_000
	}), Network, Full)

	burst := func(w *pushdapi.Watched) {
		w.Offered, w.Delivered, w.Dropped = 5000, 600, 3900
		w.Conn.Rates.In = pushdapi.Windows{S1: 1000, S10: 500, S100: 60}
		queue(w, 512, 512, 0.9)
	}
	f("burst beyond the queue", seen(burst), Publisher, Burst)
	f("burst that fills the client's window", seen(func(w *pushdapi.Watched) {
		burst(w)
		w.Socket.RwndLimited, w.Socket.Unsent, w.Socket.Busy = 0.9, 1, 1
	}), Publisher, Burst)
	f("burst to a client that takes less than usual", seen(func(w *pushdapi.Watched) {
		burst(w)
		clientSlow(w, 0.95, 2000)
		w.Delivered = 20
	}), Client, Slow)

	f("ttl of a millisecond", seen(func(w *pushdapi.Watched) {
		w.Dropped, w.DroppedBy = 2000, map[string]uint64{"ttl": 2000}
	}), Publisher, TTL)
	f("ttl of a millisecond on a busy node", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.04, 0.3)
		w.Dropped, w.DroppedBy = 2000, map[string]uint64{"ttl": 2000}
	}), Publisher, TTL)
	f("ttl ends because the node is late by seconds", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.8, 3)
		w.Dropped, w.DroppedBy = 2000, map[string]uint64{"ttl": 2000}
	}), Node, Late)
	f("ttl ends while the client reads slowly", seen(func(w *pushdapi.Watched) {
		clientSlow(w, 0.95, 6000)
		w.Dropped, w.DroppedBy = 2000, map[string]uint64{"ttl": 2000}
	}), Client, Slow)
	f("newer messages replaced older ones", seen(func(w *pushdapi.Watched) {
		w.Dropped, w.DroppedBy = 2000, map[string]uint64{"coalesced": 2000}
	}), Healthy, "")

	f("starved of CPU", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.05, 0.3)
		w.Process.CPUSeconds, w.Process.RunQueueSeconds = 0.3, 6
	}), Node, CPU)
	f("starved of CPU, its collections too", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.1, 0.5)
		w.Process.CPUSeconds, w.Process.RunQueueSeconds, w.Process.GCPauseMax = 0.1, 7, 0.3
		w.Process.GCShare, w.Process.GCCycles, w.Loop.Turn.P99 = 0.13, 2, 0.2
	}), Node, CPU)
	f("held by its control group", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.05, 0.1)
		w.Process.ThrottledSeconds = 3
	}), Node, CPU)
	f("collector", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.03, 0.2)
		w.Process.CPUSeconds, w.Process.GCShare, w.Process.RunQueueSeconds, w.Process.LockWaitSeconds = 6, 0.25, 12, 2
		w.Process.GCCycles = 40
	}), Node, Collector)
	f("long stops", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.03, 0.2); w.Process.GCPauseMax = 0.2 }), Node, Collector)
	f("locks, by the runtime's word", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.03, 0.06); w.Process.LockWaitSeconds = 9 }), Node, LockWait)
	e := seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.03, 0.06)
		w.Process.LockWaitSeconds, w.Loop.Turn.P99 = 9, 0.06
	})
	e.Locks = &Locks{Seconds: 5, Loops: 8, Sites: []Lock{{Func: "router.(*shard).walk", Place: "router/shard.go:88", Count: 100, Total: 8, P99: 0.06, OnLoop: true}}}
	f("locks, by a probe", e, Node, LockWait)
	if v := Judge(e); !strings.Contains(v.Sentence, "router.(*shard).walk (router/shard.go:88)") {
		t.Errorf("the sentence does not name the lock: %s", v.Sentence)
	}
	f("long turns", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.03, 0.1); w.Loop.Turn.P99, w.Loop.TurnSeconds = 0.09, 4.5 }), Node, Turns)
	f("TLS handshakes have the processors", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.08, 0.4)
		w.Process.CPUSeconds, w.Process.RunQueueSeconds, w.Process.HandshakeSeconds = 6, 20, 4.5
	}), Node, Handshakes)
	f("broadcasts", seen(func(w *pushdapi.Watched) {
		nodeLate(w, 0.03, 0.1)
		w.Loop.Turn.P99, w.Loop.TurnSeconds, w.Loop.Walking = 0.09, 4.5, 0.9
	}), Node, Broadcast)
	f("stopped now and then", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.06, 0.4); w.Process.StandstillSeconds = 1.2 }), Node, Stopped)
	f("late without a reason", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.03, 0.1) }), Node, Late)
	f("small send buffer", seen(func(w *pushdapi.Watched) { queue(w, 20, 90, 2); w.Socket.SndbufLimited, w.Socket.Busy = 0.9, 1 }), Node, Buffer)
	f("held here", seen(func(w *pushdapi.Watched) { queue(w, 20, 90, 2) }), Node, Held)

	f("waits, and nobody stands out", seen(func(w *pushdapi.Watched) { queue(w, 20, 90, 2); w.Socket.Busy = 0.4 }), Unsure, "")
	f("waits, and the socket could not be asked", seen(func(w *pushdapi.Watched) { queue(w, 20, 90, 2); w.Socket = nil }), Unsure, "")
	f("loss and a late node", seen(func(w *pushdapi.Watched) { nodeLate(w, 0.05, 0.2); w.Socket.Resent = 12 }), Unsure, "")
}

func TestSentencesNameWhatHappened(t *testing.T) {
	f := func(e Evidence, say, not string) {
		t.Helper()
		if s := Judge(e).Sentence; !strings.Contains(s, say) || not != "" && strings.Contains(s, not) {
			t.Errorf("%q, want it to say %q and not %q", s, say, not)
		}
	}
	drop := func(by map[string]uint64) Evidence {
		return seen(func(w *pushdapi.Watched) {
			w.Dropped, w.DroppedBy = 30, by
			w.Conn.Rates.In.S1 = 1000
		})
	}
	f(drop(map[string]uint64{"ttl": 30}), "30 messages expired", "queue was full")
	f(drop(map[string]uint64{"overflow": 30}), "Dropped in 5 s: 30 because the queue was full.", "ttl")
	f(drop(map[string]uint64{"overflow": 20, "memory": 10}), "10 because of memory, 20 because the queue was full.", "")
	f(drop(nil), "Dropped in 5 s: 30 messages.", "full") // by a node of the first release
	f(seen(func(w *pushdapi.Watched) { w.Conn.LateSeconds = 8.2 }), "reading data written 8 s ago (the rest is in network buffers", "never late")
	f(seen(func(w *pushdapi.Watched) { clientSlow(w, 1, 0); w.Conn.NodeStandstill = 0.48 }), "stalled for 480 ms", "")
	f(seen(func(w *pushdapi.Watched) {
		w.Offered, w.Delivered, w.Refused = 0, 0, map[string]uint64{"duplicate": 100}
	}), "100 because their ID was a duplicate", "nothing was sent")
}

func TestCauseIsTheVerdictInShort(t *testing.T) {
	w := seen(func(w *pushdapi.Watched) { clientSlow(w, 1, 0) }).Seen
	c, v := Cause(w), Judge(Evidence{Seen: w})
	if c.Kind != "client" || c.Sentence != v.Sentence || len(c.Try) != len(v.Try) || len(c.Evidence) != 4 || !strings.HasPrefix(c.Evidence[0], "client: receive window full 100 %") {
		t.Errorf("%+v", c)
	}
}

func TestHintsBelongToTheCause(t *testing.T) {
	f := func(e Evidence, words ...string) {
		t.Helper()
		var all []string
		for _, h := range Judge(e).Try {
			all = append(all, h.Command)
		}
		for _, w := range words {
			if !slices.ContainsFunc(all, func(c string) bool { return strings.Contains(c, w) }) {
				t.Errorf("%q does not say %q", all, w)
			}
		}
	}
	f(seen(func(w *pushdapi.Watched) { clientSlow(w, 1, 0) }), "pushctl kick 3.1f20.2", "pushctl trace u-1")
	f(seen(func(w *pushdapi.Watched) { nodeLate(w, 0.05, 0.3); w.Process.GCShare, w.Process.GCCycles = 0.4, 40 }), "gc.percent 400 --on node=gw-1")
	f(seen(func(w *pushdapi.Watched) { nodeLate(w, 0.05, 0.3); w.Process.RunQueueSeconds = 9 }), "probe sched --pid 4711")
	f(seen(func(w *pushdapi.Watched) { nodeLate(w, 0.05, 0.3); w.Process.LockWaitSeconds = 9 }), "probe lock --pid 4711")
	f(seen(func(w *pushdapi.Watched) { queue(w, 20, 90, 2); w.Socket.Busy = 0.4 }), "why 3.1f20.2 --for 20s")
	if h := Judge(seen(func(*pushdapi.Watched) {})).Try; h != nil {
		t.Errorf("healthy: %v", h)
	}
}

func ExampleJudge() {
	v := Judge(seen(func(w *pushdapi.Watched) { clientSlow(w, 1, 0) }))
	fmt.Println(v.Kind, v.Cause)
	// Output: client stalled
}

func TestMessagesThatArriveLate(t *testing.T) {
	f := func(mean, most float64, delay *pushdapi.Delay, ownDelay float64, kind Kind, sentence string) {
		t.Helper()
		v := Judge(seen(func(w *pushdapi.Watched) {
			w.Transit = &pushdapi.WatchedTransit{Messages: 50, MeanSeconds: mean, MaxSeconds: most, Delay: delay}
			if ownDelay > 0 {
				nodeLate(w, ownDelay/10, ownDelay)
				w.Loop.Late.Max, w.Process.StandstillSeconds = ownDelay, ownDelay
			}
		}))
		if v.Kind != kind || !strings.Contains(v.Sentence, sentence) {
			t.Errorf("%s: %s; want %s: %s", v.Kind, v.Sentence, kind, sentence)
		}
	}
	link := &pushdapi.Delay{Stage: pushdapi.StageLink, From: "gw-1", To: "gw-2"}
	f(0.002, 0.03, nil, 0, Healthy, "The connection is not delayed")
	f(0.3, 0.3, link, 0, Fleet, "on the link from gw-1 to gw-2")
	f(0.04, 1.2, link, 0, Fleet, "up to 1.2 s")
	f(0.5, 0.9, &pushdapi.Delay{Stage: pushdapi.StageStore}, 0, Fleet, "in the message store")
	f(0.5, 0.9, &pushdapi.Delay{Stage: pushdapi.StageOwner, From: "gw-1", To: "gw-3"}, 0, Fleet, "at their owner gw-3")
	f(0.3, 1.2, link, 1.2, Node, "This node delays messages")
}

func TestUnreachableOwner(t *testing.T) {
	f := func(owner string, offered uint64, kind Kind, sentence string) {
		t.Helper()
		v := Judge(seen(func(w *pushdapi.Watched) {
			w.Unreachable, w.Owner, w.Offered, w.Delivered = []string{"gw-3"}, owner, offered, offered
		}))
		if v.Kind != kind || !strings.Contains(v.Sentence, sentence) {
			t.Errorf("%s: %s; want %s: %s", v.Kind, v.Sentence, kind, sentence)
		}
	}
	f("gw-3", 0, Fleet, "cannot reach gw-3, which routes")
	f("gw-3", 50, Healthy, "However, this node cannot reach gw-3")
	f("gw-1", 0, Healthy, "However, this node cannot reach gw-3")
}
