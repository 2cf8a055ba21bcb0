package routing

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

type onlineEvent struct {
	user   string
	online bool
	order  uint64
}

// Online loses the event if the node crashes before it has sent the webhook.
func (n *simNode) Online(user string, online bool, order uint64) {
	n.w.after(5*time.Millisecond, func() {
		if !n.dead {
			n.w.turns = append(n.w.turns, onlineEvent{user, online, order})
		}
	})
}

func (n *simNode) setOnline(user string, online bool) { n.do(func() { n.SetOnline(user, online) }) }

// onlineOwnedBy returns a user whose online name a node owns.
func onlineOwnedBy(n *simNode) string {
	for i := 0; ; i++ {
		if user := fmt.Sprint("u", i); n.online.decider(user) == n.self {
			return user
		}
	}
}

func TestOnlineEvents(t *testing.T) {
	w := newWorld(t, 1, 7)
	owner, a, b := w.nodes[0], w.nodes[2], w.nodes[4]
	user := onlineOwnedBy(owner)
	f := func(what string, do func(), want ...bool) {
		t.Helper()
		w.turns = nil
		do()
		w.run(15 * time.Second)
		w.turns = slices.CompactFunc(w.turns, func(a, b onlineEvent) bool { return what == "the gateway returns" && a.online == b.online })
		if !slices.EqualFunc(w.turns, want, func(e onlineEvent, online bool) bool { return e.user == user && e.online == online }) {
			t.Errorf("%s: %v, want %v", what, w.turns, want)
		}
	}
	f("two nodes at once", func() { a.setOnline(user, true); b.setOnline(user, true) }, true)
	f("one of two leaves", func() { a.setOnline(user, false) })
	f("a move", func() { owner.do(func() { owner.SetOwning(false) }) })
	f("a move back", func() { owner.do(func() { owner.SetOwning(true) }) })
	f("a cut between the gateway and its backup", func() { w.cut(b, w.nodes[5], true) })
	f("the end of the cut", func() { clear(w.cuts) }, true)
	f("the gateway is cut off", func() { b.isolated = true }, false)
	f("the gateway returns", func() { b.isolated = false }, true)
	f("both leave at once", func() {
		a.setOnline(user, true)
		w.run(time.Second)
		a.setOnline(user, false)
		b.setOnline(user, false)
	}, false)
	f("a connection to the owner", func() { owner.setOnline(user, true) }, true)
	f("a crash of the owner", func() { owner.dead = true }, false)
	if a.online.decider(user) == a.self { // a crash of the owner would repeat the event
		a, b = b, a
	}
	f("another connection", func() { a.setOnline(user, true) }, true)
	f("a crash, and a reconnect elsewhere", func() { a.dead = true; w.run(time.Second); b.setOnline(user, true) })
	f("a graceful stop", func() { b.do(b.Leave); w.run(time.Second); b.dead = true }, false)
}

// A back end that keeps the event with the highest order ends up with the truth.
func TestOnlineEventsAfterFaults(t *testing.T) {
	seeds := testsize.Pick[uint64](12, 3)
	for seed := range seeds {
		w, at := newWorld(t, seed, 3+int(seed%4)*3), map[*simNode]map[string]bool{}
		churn := func(steps int) {
			for range steps {
				n, user := w.anyNode(), fmt.Sprint("u", w.rand.IntN(100))
				if at[n] == nil {
					at[n] = map[string]bool{}
				}
				if !n.dead && !n.stalled && (at[n][user] || w.rand.IntN(2*len(w.nodes)) == 0) {
					at[n][user] = !at[n][user]
					n.setOnline(user, at[n][user])
				}
				w.run(5 * time.Millisecond)
			}
		}
		for range 6 {
			churn(1000)
			kind := w.rand.IntN(faultKinds)
			end := w.fault(kind)
			churn(900 + w.rand.IntN(1500))
			end()
			w.run(15 * time.Second)
			slices.SortStableFunc(w.turns, func(a, b onlineEvent) int { return cmp.Compare(a.order, b.order) })
			told := map[string]bool{}
			for _, e := range w.turns {
				told[e.user] = e.online
			}
			for i := range 100 {
				user := fmt.Sprint("u", i)
				if online := slices.ContainsFunc(w.nodes, func(n *simNode) bool { return at[n][user] }); told[user] != online {
					t.Fatalf("seed %d, after fault %d: %s is reported as online: %t, want %t", seed, kind, user, told[user], online)
				}
			}
		}
	}
}

func TestSuccessorDecidesOpenTurns(t *testing.T) {
	w := newWorld(t, 1, 2)
	old := w.nodes[0]
	old.SetOnline("ann", true)
	old.dead, w.nodes, w.started = true, w.nodes[1:], 0
	successor := w.add()
	for _, record := range old.Export() {
		if err := successor.Import(record); err != nil {
			t.Fatal(err)
		}
	}
	successor.KnownOnline("ann")
	successor.KnownOnline("bob")
	w.announce(0)
	if w.run(10 * time.Second); len(w.turns) != 1 || w.turns[0].user != "ann" || !w.turns[0].online {
		t.Errorf("%v", w.turns)
	}
}

func TestCrashRightAfterTheBackupIsReported(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(reconnectGrace)
	n := w.nodes[0]
	var done func() bool
	n.do(func() {
		n.SetOnline("ann", true)
		done = n.BackUp()
	})
	if done() {
		t.Fatal("done before the backup has confirmed")
	}
	w.run(4 * n.latency) // shorter than a tick
	if !done() {
		t.Fatal("not done after a round trip")
	}
	n.dead = true
	w.run(15 * time.Second)
	if len(w.turns) != 1 || w.turns[0].user != "ann" || w.turns[0].online {
		t.Errorf("got %v", w.turns)
	}
}
