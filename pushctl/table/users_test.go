package table

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

func TestFleetCountsAUserOnSeveralNodesOnce(t *testing.T) {
	online := pushdapi.Series{SeriesKey: pushdapi.SeriesKey{Kind: pushdapi.SeriesOnline}}
	for user := range uint32(50) {
		online.Users = append(online.Users, user)
	}
	late := pushdapi.Series{SeriesKey: pushdapi.SeriesKey{Kind: pushdapi.RequestLate, Reason: "poll"}, Users: online.Users[:4]}
	node := &pushdapi.Stats{Users: 51, Service: &pushdapi.Service{Users: 50, Unserved: 4, Silent: 1}, Series: []pushdapi.Series{online, late}}
	nodes := []*pushdapi.Stats{node, node, node}
	lines := slices.Concat(Fleet(nodes, 0, nil, Style{}), Status(&health.Report{Service: pushdapi.FleetService(nodes)}, false, Style{}))
	got := strings.Join(strings.Fields(strings.Join(lines, " ")), " ")
	for _, want := range []string{"users 50, 3 silent", "lost or late", "4 users unserved", "users 43 served, 4 unserved"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %q", want, got)
		}
	}
}
