package recent

import (
	"testing"
	"testing/synctest"
	"time"
)

// The user's positions begin on a node whose log of broadcasts has no positions yet, and another node's log is the first
// to have some.
func TestLogOfBroadcastsLearnsFromAnOlderOne(t *testing.T) {
	f := func(what string, later time.Duration, meanwhile func(older *gateway), unchanged bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			older, g := w.gateways[0], w.gateways[1]
			older.Open(Broadcasts)
			user := older.Users.Open("ann", false)
			user.Search(nil, func() {})
			for w.step() {
			}
			user.Show()
			meanwhile(older)
			time.Sleep(later)
			log := g.Open(Broadcasts)
			log.Search(nil, func() {})
			w.settle()
			if got := log.UnchangedFor(user, log.End()); got != unchanged {
				t.Errorf("%s: unchanged is %t", what, got)
			}
		})
	}
	broadcast := func(g *gateway) { g.addTo(nil, 1, 1) }
	f("no broadcast", time.Minute, func(*gateway) {}, true)
	f("a broadcast", time.Minute, broadcast, false)
	f("a broadcast within the slack", broadcastsSlack/2, broadcast, false)
	f("a loss", time.Minute, func(g *gateway) { g.Of(nil).Interrupt() }, false)
}

// A client has its hello before its group's first search ends. It tries a second node, whose log is the first to have
// positions, and returns.
func TestLogOfAGroupCountsFromItsConfirmation(t *testing.T) {
	f := func(what string, meanwhile func(first, second *gateway), unchanged bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			first, second := w.gateways[0], w.gateways[1]
			log := first.Open("room")
			time.Sleep(time.Second)
			log.Confirm()
			user := first.showUser()
			time.Sleep(time.Second)
			second.Open("room")
			meanwhile(first, second)
			if second.start() != first.start() {
				t.Errorf("%s: the logs have different positions", what)
			}
			if got := log.UnchangedFor(user, log.End()); got != unchanged {
				t.Errorf("%s: unchanged is %t", what, got)
			}
		})
	}
	f("no message", func(_, _ *gateway) {}, true)
	f("a further login", func(first, _ *gateway) { first.Of(room).Confirm() }, true)
	f("a message to both nodes", func(first, second *gateway) { first.add(1); second.add(1) }, false)
	f("a message to the first node", func(first, _ *gateway) { first.add(1) }, false)
	f("a message to the second node", func(_, second *gateway) { second.add(1) }, false)
	f("a loss on the first node", func(first, _ *gateway) { first.Of(room).Interrupt() }, false)
	f("a loss on the second node", func(_, second *gateway) { second.Of(room).Interrupt() }, false)
	f("a late follow", func(_, second *gateway) { second.Of(room).Doubt() }, false)
}

// A node's subscription is slow to reach the owner, so a message reaches only the node of a client without a position.
func TestLogOfAGroupDoesNotCountFromBeforeItsSubscription(t *testing.T) {
	for _, confirmed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			slow, other := w.gateways[0], w.gateways[1]
			log := slow.Open("room")
			time.Sleep(time.Second)
			other.Open("room").Confirm()
			user := other.showUser()
			time.Sleep(time.Second)
			other.add(1)
			time.Sleep(time.Second)
			if confirmed {
				log.Confirm()
			}
			slow.start()
			other.start()
			for _, g := range w.gateways {
				if log := g.Of(room); log.UnchangedFor(user, log.End()) {
					t.Errorf("confirmed: %t; node %s hides the message", confirmed, g.epoch)
				}
			}
		})
	}
}

// The other log may have been opened after a message that came before this node's subscription.
func TestAdoptionEndsTheSlackOfAConfirmation(t *testing.T) {
	for _, adopts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			g, other := w.gateways[0], w.gateways[1]
			log := g.Open("room")
			time.Sleep(confirmSlack / 2)
			user := other.showUser()
			time.Sleep(confirmSlack / 2)
			if adopts {
				other.Open("room").Search(nil, func() {})
			}
			g.start()
			if got := log.UnchangedFor(user, log.End()); got == adopts {
				t.Errorf("adopts: %t; unchanged is %t", adopts, got)
			}
		})
	}
}

// A user's login waits on one node, and a second node takes its positions. A group is confirmed only after that.
func TestPositionsCountFromTheHelloOnTheirOwnNode(t *testing.T) {
	f := func(what string, onLender bool, before, after func(lender, borrower Log), unchanged bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			var users []Log
			for _, g := range w.gateways {
				user := g.Users.Open("ann", false)
				users = append(users, user)
				if len(users) == 2 {
					before(users[0], user)
				}
				user.Search(nil, func() {})
				for w.step() {
				}
			}
			after(users[0], users[1])
			g, user := w.gateways[1], users[1]
			if onLender {
				g, user = w.gateways[0], users[0]
			}
			time.Sleep(time.Second)
			log := g.Open("room")
			log.Confirm()
			user.Show()
			g.start()
			if log.UnchangedFor(user, log.End()) {
				t.Errorf("%s: a client of the other node is spared its gap", what)
			}
			if got := log.UnchangedForOwn(user, log.End()); got != unchanged {
				t.Errorf("%s: unchanged is %t", what, got)
			}
			g.add(1)
			if log.UnchangedForOwn(user, log.End()) {
				t.Errorf("%s: a message is hidden", what)
			}
		})
	}
	nothing := func(_, _ Log) {}
	f("the first node", true, nothing, nothing, true)
	f("the second node", false, nothing, nothing, true)
	f("an earlier hello on the first node", false, func(lender, _ Log) { lender.Show() }, nothing, false)
	f("an earlier hello on the same node", false, nothing, func(_, borrower Log) { borrower.Show() }, false)
	f("a client that returns", false, nothing, func(_, borrower Log) { borrower.NoteReturn() }, false)
}

// showUser returns the log of a user whose positions begin now.
func (g *gateway) showUser() Log {
	user := g.Users.Open("ann", false)
	user.Search(nil, func() {})
	for g.world.step() {
	}
	user.Show()
	return user
}
