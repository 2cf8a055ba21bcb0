package impact

import "testing"

func TestUnreachableNodeIsNoLoss(t *testing.T) {
	f := func(reason string, incidents int) {
		t.Helper()
		r := newReplay()
		counts := map[key]uint32{{Kind: kindConnections}: 60, {Kind: kindEntry, Part: "gw-1"}: 100}
		r.run(steps(30, counts))
		counts[key{Kind: kindLost, Reason: reason}] = 46
		if got := r.run(steps(12, counts)).Incidents; len(got) != incidents {
			t.Errorf("%s: got %q", reason, describe(got))
		}
	}
	f("unreachable", 0)
	f("link_full", 1)
}
