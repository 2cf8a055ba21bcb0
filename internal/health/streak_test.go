package health

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestRareAttemptsThatAllFail(t *testing.T) {
	f := func(want bool, connections int64, share float64, userOfNode ...uint16) {
		t.Helper()
		var v View
		for _, user := range userOfNode {
			o := pushdapi.Outcome{Request: "subscribe", App: "shop", Streak: []uint16{user}, StreakReason: "signature",
				Rate: pushdapi.Windows{S10: 0.1, S100: 0.1}, RefusedRate: pushdapi.Windows{S10: 0.1 * share}}
			v.Nodes = append(v.Nodes, Node{Stats: &stats{Apps: []pushdapi.App{{Name: "shop", Connections: connections}}, Outcomes: []pushdapi.Outcome{o}}})
		}
		got := attemptsFailing(&v)
		if (got != nil) != want || want && !strings.Contains(got[0].Message, "key and secret") {
			t.Errorf("got %+v", got)
		}
	}
	f(true, 3, 0.94, 1, 2, 3)
	f(false, 3, 1, 1, 1, 1)  // one client tries every node
	f(false, 50, 1, 1, 2, 3) // 2 % bad clients
	f(false, 3, 0.5, 1, 2, 3)
}
