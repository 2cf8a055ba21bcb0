package routing

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestPinnedNamesStayInTheirRegion(t *testing.T) {
	w := newWorld(t, 1, 6)
	us, eu, regions := w.nodes[:3], w.nodes[3:], []string{"us", "eu"}
	for i, n := range w.nodes { // one by one, under traffic
		n.do(func() { n.SetRegions(regions[i/3], regions) })
		w.announce(0)
		w.traffic(200*time.Millisecond, 100, 10)
	}
	w.run(time.Second)
	owned := 0
	for _, n := range w.nodes {
		owned += n.Stats().Owned
	}
	if owned != partition.Count+2*partition.PerRegion {
		t.Errorf("the nodes own %d partitions", owned)
	}
	round := func(when string, nodes []*simNode, first int, unreachable message.Outcome) {
		t.Helper()
		var clients []*client
		var sent []*sentMessage
		for i := range 50 {
			clients = append(clients, nodes[i%3].connect(user(first+i).In(1)))
		}
		w.run(50 * time.Millisecond)
		for i, c := range clients {
			sent = append(sent, nodes[i/3%3].send(c.name, 0))
		}
		w.run(50 * time.Millisecond)
		for i, c := range clients {
			if c.since == 0 || len(c.got) != 1 || sent[i].answerAt == 0 || sent[i].result&message.Unreachable != unreachable {
				t.Fatalf("%s: client %+v, message %+v", when, c, sent[i])
			}
		}
	}
	round("from the other region", us, 1000, 0)
	for _, a := range us {
		for _, b := range eu {
			w.cut(a, b, true)
			w.cut(b, a, true)
		}
	}
	round("before the cut is noticed", eu, 2000, 0)
	w.run(3 * silence)
	round("after the cut is noticed", eu, 3000, 0)
	round("without any node of the region", us, 4000, message.Unreachable) // the lost nodes may have receivers
}
