package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
)

func TestWhy(t *testing.T) {
	w := &pushdapi.Watched{OverSeconds: 5, Offered: 100, Delivered: 10, Queue: pushdapi.WatchedQueue{First: 300, Last: 390, Max: 390, OldestSeconds: 20},
		Socket: &pushdapi.WatchedSocket{Busy: 1, RwndLimited: 0.94, Segments: 30, AckedBytes: 6000, Unsent: 1, RTTMax: 0.2}}
	w.Conn.Conn, w.Conn.User, w.Conn.Node, w.Conn.Proto, w.Conn.Peer = "3.1f20.2", "u-\x1b[31m", "gw-1", "ws", "203.0.113.7:51234"
	w.Loop.LateMean, w.Loop.Late.P99, w.Loop.Turn.P99 = 0.0006, 0.004, 0.0004
	e := why.Evidence{Seen: w}
	e.Missing = []why.Missing{{What: "the lock probe", Why: "the current user lacks permission to run probes", Do: "sudo pushctl why u-1"}}
	v := why.Judge(e)
	got := strings.Join(Why(e.Seen, &v, false, Style{}), "\n")
	want := `u-` + "\uFFFD" + `[31m on gw-1, ws from 203.0.113.7:51234, conn 3.1f20.2, watched 5 s

The client does not read fast enough: its receive window was full for 94 % of
5 s, the network lost no packets, and this node responded within 4.0 ms.

client     strong receive window full 94 % of 5 s
                  received 1.2 KB/s, 300 → 390 queued, oldest 20 s
network    –      lost 0 of 30 segments, round trip up to 200 ms
publisher  –      in 20/s, too new to have a usual rate; out 2/s
node       –      loop delay 0.6 ms on average, p99 4.0 ms; iterations p99
                    400 µs
diagnosed without the lock probe: the current user lacks permission to run
  probes
  to enable    sudo pushctl why u-1
  trace the messages      pushctl trace 'u-` + "\uFFFD" + `[31m'
  disconnect the client   pushctl kick 3.1f20.2`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for _, style := range []Style{{}, {Color: true}} {
		for _, e := range []why.Evidence{{}, e, {Seen: new(pushdapi.Watched)}} {
			v := why.Judge(e)
			for _, wide := range []bool{false, true} {
				if len(Why(e.Seen, &v, wide, style)) < 6 {
					t.Error("hardly anything is shown")
				}
			}
		}
	}
}
