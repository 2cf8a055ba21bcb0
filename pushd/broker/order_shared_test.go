package broker_test

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

func TestOnlyUsersWhoShareConnectionsWaitForEachOther(t *testing.T) {
	r, fleet := brokertest.New(t), &brokertest.Fleet{}
	r.Fleet = fleet
	var shared partition.Set
	shared.Add(partition.OfUser([]byte("X")))
	shared.Add(partition.OfUser([]byte("Y")))
	// In a script, | precedes a message that must wait, + is an announcement, and ? the failure of a node.
	f := func(want string) {
		t.Helper()
		fleet.Shared = new(shared)
		var s broker.Sequence
		got := ""
		for step := range strings.SplitSeq(strings.ReplaceAll(want, "|", ""), "") {
			body := `{"user":"` + step + `","data":1}`
			switch step {
			case "+":
				fleet.Shared = new(shared)
			case "?":
				fleet.Shared = nil
			case "g":
				body = `{"group":"g","data":1}`
			case "*":
				body = `{"users":["a","b"],"data":1}`
			}
			if step != "+" && step != "?" && r.MayOvertake(&s, parse(t, body)) {
				got += "|"
			}
			got += step
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f("|abcab")
	f("|aXbXc")
	f("|X|Y|X")
	f("|Xab|YaY|X")
	f("|ab+|bc")
	f("|ab?|bb|a")
	f("|a|gg|ab")
	f("|a|*|*|ab")

	var s broker.Sequence
	m := parse(t, `{"user":"X","data":1}`)
	if n := testing.AllocsPerRun(10, func() { r.MayOvertake(&s, m) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
