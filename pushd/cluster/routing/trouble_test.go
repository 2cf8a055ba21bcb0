package routing

import "testing"

// A broadcast would give a gap to every client that arrives from a healthy node within its heartbeat timeout.
func TestGapForAllClientsIsNoBroadcast(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(3 * silence)
	n := w.nodes[0]
	n.isolation.gapSince(always)
	if n.gateway.lastTrouble(user(0).Partition()) != w.now {
		t.Error("recalls do not know of the loss")
	}
	if last := n.LastGroupMessages(nil)[0]; last.At != 0 {
		t.Errorf("the last broadcast is %+v, want none", last)
	}
}
