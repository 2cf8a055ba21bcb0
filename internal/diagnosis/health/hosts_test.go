package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestUnfinishedRemoval(t *testing.T) {
	f := func(hosts, keepers int, want bool) {
		t.Helper()
		k := &keeperapi.Status{ID: "a", LeaderID: "a", Hosts: hosts, Members: make([]keeperapi.Member, keepers)}
		risks := Judge(&View{Keepers: []Keeper{{Status: k}}}).Risks
		if strings.Contains(strings.Join(risks, ""), "repeat pushctl nodes remove") != want {
			t.Errorf("%d hosts, %d keepers: %q", hosts, keepers, risks)
		}
	}
	f(4, 4, true)
	f(4, 3, false)
	f(0, 5, false) // set up by hand
}

func TestAbsentGatewayIsNoProblem(t *testing.T) {
	f := func(state keeperapi.HostState, want ...string) {
		t.Helper()
		k := &keeperapi.Status{ID: "a", LeaderID: "a", HostStates: []keeperapi.HostStatus{{Name: "b", State: state}}}
		a := &pushdapi.Stats{Node: "a", Checked: true, Links: []pushdapi.Link{{Node: "b", Silent: true}}, Problems: []pushdapi.Problem{{Code: "link_down"}}}
		var got []string
		for _, p := range findings(&View{Keepers: []Keeper{{Status: k}}, Nodes: []Node{{Name: "a", Stats: a}, {Name: "b", Dead: true}}}) {
			if p.Component == Nodes || p.Code == "link_down" {
				got = append(got, p.Code)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", state, got, want)
		}
	}
	f(keeperapi.HostGateway)
	f(keeperapi.HostSpare, "node_down", "link_down")
}

func TestGatewayTokenEnds(t *testing.T) {
	f := func(state keeperapi.HostState, days keeperapi.Time, want string) {
		t.Helper()
		k := &keeperapi.Status{Hosts: 1, HostStates: []keeperapi.HostStatus{{State: state}}, UsesGateways: state == keeperapi.HostGateway, GatewayTokenExpires: days * 86400_000}
		if got := strings.Join(gatewayTokenEnds(&View{Keepers: []Keeper{{Status: k}}}), ""); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s, %d days: got %q, want %q", state, days, got, want)
		}
	}
	f(keeperapi.HostMember, 0, "")
	f(keeperapi.HostGateway, 0, "no further gateway can join")
	f(keeperapi.HostMember, 13, "expires in 13")
	f(keeperapi.HostGateway, 15, "")
}

func TestAbsentGatewayIsNamed(t *testing.T) {
	k := &keeperapi.Status{HostStates: []keeperapi.HostStatus{{Name: "b", State: keeperapi.HostGateway}, {Name: "c", State: keeperapi.HostGateway}}}
	a := &pushdapi.Stats{Node: "a", Links: []pushdapi.Link{{Node: "b", Silent: true}, {Node: "c"}}}
	got := Judge(&View{Keepers: []Keeper{{Status: k}}, Nodes: []Node{{Name: "a", Stats: a}}}).Notices
	if len(got) != 1 || !slices.Equal(got[0].Nodes, []string{"b"}) {
		t.Errorf("got %+v", got)
	}
}
