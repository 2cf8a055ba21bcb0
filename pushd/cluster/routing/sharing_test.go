package routing

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// share returns where the time of the confirmation will be.
func (n *simNode) share(id partition.ID) (confirmedAt *time.Duration) {
	confirmedAt = new(time.Duration)
	n.do(func() {
		n.Share([]partition.ID{id})
		done := func(confirmed bool) {
			if confirmed {
				*confirmedAt = n.w.now
			}
		}
		if !n.AwaitShared(done) {
			done(true)
		}
	})
	return confirmedAt
}

func expectShared(t *testing.T, w *world, id partition.ID) {
	t.Helper()
	for _, n := range w.nodes {
		if s := n.Shared(); s == nil || !s.Has(id) || s.Has(id+1) {
			t.Errorf("%s does not know that only the partition %d is shared", n.name, id)
		}
	}
}

func TestSharingIsConfirmedAfterTheMessagesInFlight(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(2 * silence)
	entry, owner, gateway := w.nodes[0], w.nodes[1], w.nodes[2]
	name := ownedBy(owner)
	gateway.connect(name)
	w.run(time.Second)
	owner.latency = 100 * time.Millisecond
	before := entry.Shared()
	m := entry.send(name, 0)
	first, second := gateway.share(7), gateway.share(9)
	w.run(2 * time.Second)
	if m.answerAt == 0 || *first < m.answerAt || *second < *first {
		t.Errorf("the message ended at %v, and the confirmations came at %v and %v", m.answerAt, *first, *second)
	}
	if before == nil || before.Has(7) {
		t.Error("the earlier set is missing or has changed")
	}
	expectShared(t, w, 7)
	expectShared(t, w, 9)

	records := w.records
	if *gateway.share(7) != w.now || w.records != records {
		t.Error("a partition was announced twice")
	}
}

func TestSharingOutlastsChangesOfTheMembers(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(2 * silence)
	gateway, other := w.nodes[0], w.nodes[1]
	w.cut(gateway, other, true)
	confirmedAt := gateway.share(7)
	w.run(3 * silence)
	if *confirmedAt == 0 || gateway.Shared() != nil {
		t.Errorf("during the cut: confirmed at %v, complete %t", *confirmedAt, gateway.Shared() != nil)
	}
	w.cut(gateway, other, false)
	w.add()
	w.announce(20 * time.Millisecond)
	w.run(3 * silence)
	expectShared(t, w, 7)
}
