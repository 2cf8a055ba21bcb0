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
