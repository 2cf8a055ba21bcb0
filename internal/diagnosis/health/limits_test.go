package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestNearestLimit(t *testing.T) {
	f := func(want string, groupsMax int64, conns ...int64) {
		t.Helper()
		v := &View{}
		for i, n := range conns {
			v.Nodes = append(v.Nodes, Node{Stats: &stats{Node: fmt.Sprint("gw-", i+1), State: "serving", Clients: []string{":7400"},
				Links: make([]pushdapi.Link, len(conns)-1), Connections: pushdapi.Connections{Total: n, Max: 1000}, Groups: 2 * n, GroupsMax: groupsMax}})
		}
		if got := strings.Join(nearestLimit(v), "\n"); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%v: got %q, want %q", conns, got, want)
		}
	}
	f("", 0, 790)
	f("gw-1 uses 80 % of conns.max (800 of 1,000); raise it", 0, 800)
	f("", 0, 1000) // connections_full
	f("", 0, 600, 600, 600)
	f("gw-2 uses 70 % of conns.max (700 of 1,000), and would reach it if gw-3 failed", 0, 300, 700, 640)
	f("gw-1 uses 90 % of groups.max", 1800, 810)
}

func TestWaitingLoginsAreSummedForTheFleet(t *testing.T) {
	v := soundFleet(3)
	for i := range v.Nodes {
		s := v.Nodes[i].Stats
		s.Logins = &pushdapi.Logins{Deferred: 1000, Rate: 100, ExpectedSeconds: float64(10 + i)}
		s.Problems = Evaluate(s)
	}
	r := Judge(v)
	if len(r.Problems) != 1 || !strings.HasPrefix(r.Problems[0].Message, "3,000 users are waiting to log in, which should take about 12 s at 300/s") {
		t.Errorf("%+v", r.Problems)
	}
}

func TestLogsWithOneHolderAreARisk(t *testing.T) {
	f := func(want bool, partitions *pushdapi.Partitions, stoppedHosts ...string) {
		t.Helper()
		v := &View{Nodes: []Node{{Stats: &stats{Node: "gw-1", State: "serving", Clients: []string{":7400"}, Partitions: partitions}}},
			Keepers: []Keeper{{Status: &keeperapi.Status{LeaderID: "gw-1", HostProblems: keeperapi.HostProblems{WithoutNode: stoppedHosts}}}}}
		if got := withoutStandby(v); (got != nil) != want {
			t.Errorf("%+v with the stopped hosts %v: %q", partitions, stoppedHosts, got)
		}
	}
	f(false, nil)
	f(true, nil, "gw-2", "gw-3")
	f(false, &pushdapi.Partitions{}, "gw-3")
	f(true, &pushdapi.Partitions{NoStandby: true})
}
