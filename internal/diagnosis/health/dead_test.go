package health

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestNodeThatKeepersListAsDeadIsNotHealthy(t *testing.T) {
	f := func(dead bool, follow pushdapi.Follow, want ...string) {
		t.Helper()
		follow.Mode = pushdapi.FollowKeepers
		node := Node{Name: "gw-1", Dead: dead, Stats: &pushdapi.Stats{Node: "gw-1", State: "serving", Follow: follow}}
		var got []string
		for _, p := range Judge(&View{Nodes: []Node{node}}).Problems {
			for _, where := range p.Where {
				got = append(got, p.Severity+" "+p.Code+" "+where)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("dead %v, %+v: got %q, want %q", dead, follow, got, want)
		}
	}
	const lost = "warning keeper_lost gw-1"
	f(false, pushdapi.Follow{Connected: true, Since: 600})
	f(true, pushdapi.Follow{Connected: true, Since: 600}, lost) // the node has not noticed
	f(true, pushdapi.Follow{Since: 600}, lost)
	f(true, pushdapi.Follow{Connected: true, Since: 0.1})
}
