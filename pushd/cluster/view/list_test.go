package view

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// A node without an address loses its link, and all its clients get a gap when the link returns.
func TestUpgradedNodeKeepsItsAddress(t *testing.T) {
	f := func(what string, listed keeperapi.Peer, want string) {
		t.Helper()
		x := newFixture(0)
		x.Restore([]keeperapi.Peer{{ID: "b", Epoch: "1", Address: "old"}}, nil)
		x.SetList(keeperapi.Peers{List: []keeperapi.Peer{listed}})
		if got := x.Nodes()[0].Address; got != want {
			t.Errorf("%s: address %q, want %q", what, got, want)
		}
	}
	f("upgraded under a new leader", keeperapi.Peer{ID: "b", Epoch: "1"}, "old")
	f("moved", keeperapi.Peer{ID: "b", Epoch: "1", Address: "new"}, "new")
}

// A link that closes just as the restarted node begins to use it would fail that node's first messages.
func TestRestartedNodeKeepsItsAddressBriefly(t *testing.T) {
	for _, later := range []string{"", "b", "new"} {
		x := newFixture(1)
		x.SetList(keeperapi.Peers{List: []keeperapi.Peer{{ID: "b", Epoch: "2"}}})
		if got := x.Nodes()[0].Address; got != "b" {
			t.Errorf("address %q at first, want b", got)
		}
		x.SetList(keeperapi.Peers{List: []keeperapi.Peer{{ID: "b", Epoch: "2", Address: later}}})
		x.now += time.Minute
		x.Sweep()
		if got := x.Nodes()[0].Address; got != later {
			t.Errorf("address %q in the end, want %q", got, later)
		}
	}
}

func TestSuccessorTriesALinkBeforeItDropsTheNode(t *testing.T) {
	x := newFixture(0)
	x.SetSuccessor()
	x.Restore([]keeperapi.Peer{{ID: "b", Address: "b"}}, nil)
	m := x.Add("b", &fakeLink{})
	x.SetList(keeperapi.Peers{})
	if len(x.Nodes()) != 1 {
		t.Error("the node was dropped before it could respond")
	}
	x.LinkDown(m)
	x.Sweep()
	if len(x.Nodes()) != 0 {
		t.Error("the silent node was kept")
	}
}

func TestOnlyADroppedNodeMissesAStart(t *testing.T) {
	f := func(what string, returned, lastStart keeperapi.Time, want bool) {
		t.Helper()
		x := newFixture(0)
		x.SetList(keeperapi.Peers{List: []keeperapi.Peer{{ID: x.c.Self}}, LastStart: 1})
		x.SetList(keeperapi.Peers{List: []keeperapi.Peer{{ID: x.c.Self, Returned: returned}}, LastStart: lastStart})
		if got := x.TakeMissedStart(); got != want || x.TakeMissedStart() {
			t.Errorf("%s: missed %t, want %t once", what, got, want)
		}
	}
	f("a start while it was dropped", 3, 2, true)
	f("a start while it was listed", 0, 2, false)
	f("no start", 3, 1, false)
	f("a leader that reports no starts", 3, 0, false)
}
