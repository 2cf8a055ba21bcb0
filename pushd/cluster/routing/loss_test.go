package routing

import (
	"testing"
	"time"
)

// The gateway gives up its link and subscribes elsewhere, while the owner still relies on the old subscriptions.
// The owner learns of the outage late, so the outage seems to begin after the message.
func TestMessageJustBeforeAnOutageIsMarked(t *testing.T) {
	w := newWorld(t, 1, 3)
	owner, name := w.nodes[0], ownedBy(w.nodes[0])
	w.run(2 * silence)
	owner.send(name, 0)
	w.run(time.Second)
	gateway := owner.byName[w.nodes[1].name]
	owner.losses.markOutdated(gateway, outage{failedAt: w.now - silence, downAt: w.now})
	if _, marked := gateway.markers.names[name]; !marked {
		t.Errorf("the message has no marker: %+v", gateway.markers)
	}
}

// A client can resume at another gateway, through the next owner, while a message is on its way to its previous one.
func TestOnlyUnconfirmedMessagesAreMarkedWhenTheOwnerDoubtsItself(t *testing.T) {
	f := func(confirmed bool) {
		t.Helper()
		w := newWorld(t, 1, 3)
		owner := w.nodes[0]
		c := w.nodes[1].connect(ownedBy(owner))
		w.run(2 * silence)
		owner.isolated = !confirmed
		owner.send(c.name, 0)
		w.run(time.Second / 4)
		owner.isolated = true
		owner.send(0, 0) // shows the owner that it is cut off
		w.run(2 * silence)
		_, marked := owner.losses.pending(owner.byName[w.nodes[2].name]).names[c.name]
		if marked == confirmed {
			t.Errorf("confirmed: %t, marked for another gateway: %t", confirmed, marked)
		}
	}
	f(false)
	f(true)
}
