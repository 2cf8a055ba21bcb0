package recent

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestRepeatOfACopiedMessage(t *testing.T) {
	f := func(what string, membersAreNew bool, meanwhile func(*gateway), want bool) {
		t.Helper()
		forBothKinds(t, 2, func(t *testing.T, w *world) {
			other, g := w.gateways[0], w.gateways[1]
			g.membersAreOld = !membersAreNew
			start, copied := other.start(), 0
			g.Copied = func(Name, []byte, uint32) { copied++ }
			other.add(1)
			other.add(2)
			w.now += 100
			g.resume(start)
			if (copied == 2) != membersAreNew {
				t.Errorf("%s: the node has learned of %d messages", what, copied)
			}
			meanwhile(g)
			for n := 1; n <= 3; n++ {
				if added, _ := g.add(n); added.Repeat != (want && n < 3) {
					t.Errorf("%s: message %d has the result %+v", what, n, added)
				}
			}
			w.settle()
		})
	}
	f("new members", true, func(*gateway) {}, true)
	f("older members", false, func(*gateway) {}, false)
	f("after a gap", true, func(g *gateway) { g.Of(room).Interrupt() }, false)
}

// A node has had a message before its log adopted another, which may lack the message.
func TestAdoptionThatLosesAMessageIsNoticed(t *testing.T) {
	forBothKinds(t, 2, func(t *testing.T, w *world) {
		other, g := w.gateways[0], w.gateways[1]
		start := other.start()
		other.add(1)
		g.resume(start)
		if g.Of(room).MayLack(1) || !g.Of(room).MayLack(2) || other.Of(room).MayLack(2) {
			t.Error("only the copy may lack a message, and only the second")
		}
	})
}

func TestOnlyConnectionThatWaitsForItsMessagesNeedsNoRepeat(t *testing.T) {
	for _, alone := range []bool{true, false} {
		forBothKinds(t, 2, func(t *testing.T, w *world) {
			other, g := w.gateways[0], w.gateways[1]
			start, log := other.start(), g.Open("room")
			if !log.Status().Name.IsUser {
				return
			}
			if !alone {
				log.EnterFurther()
			}
			w.now += 10_000_000
			other.add(1)
			w.now += 100
			g.resume(start)
			if added, _ := g.add(1); added.Repeat != alone {
				t.Errorf("alone: %v, but the repeat has the result %+v", alone, added)
			}
			w.settle()
		})
	}
}

// After a crash, a search waits for the next owner, and so do the messages that were on their way.
func TestMessageThatIsNewerThanTheSearchNeedsNoRepeat(t *testing.T) {
	for _, hasNewClient := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			w.ofUser = true
			other, g := w.gateways[0], w.gateways[1]
			start := other.start()
			w.now += 1000
			if hasNewClient { // it leaves with a provisional position, which will lie after the message
				log := g.Open("room")
				log.Search(nil, func() {})
				log.Leave()
				w.now++
			}
			g.Open("room").Search(&start, func() {})
			w.now += 3000
			other.add(1)
			w.now += 5
			w.settle()
			if added, _ := g.add(1); added.Repeat == hasNewClient {
				t.Errorf("with a new client: %v, the repeat has the result %+v", hasNewClient, added)
			}
			w.settle()
		})
	}
}

// Only the other node has had the first copy of the message, and the second arrives between the cut and the answer.
func TestRepeatDuringASearchIsLoggedOnce(t *testing.T) {
	forBothKinds(t, 2, func(t *testing.T, w *world) {
		other, g := w.gateways[0], w.gateways[1]
		start := other.start()
		other.add(1)
		other.add(2)
		g.Open("room").Search(&start, func() {})
		for range map[bool]int{true: 1, false: 3}[w.ofUser] { // a group's messages come with the second query
			w.step()
		}
		g.add(2)
		if got, ok := g.resume(start); !ok || !slices.Equal(got, []int{1, 2}) {
			t.Errorf("got %v, %t", got, ok)
		}
		if own, want := g.Of(room).Status().Position, other.Of(room).Status().Position; own != want {
			t.Errorf("the position is %v, want %v", own, want)
		}
	})
}

// A node has missed a message that a returning client has had elsewhere, and the entry node then sends it again.
func TestRepeatOfAMessageThatALogHadMissed(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			w.ofUser = true
			other, g := w.gateways[0], w.gateways[1]
			start := other.start()
			g.resume(start)
			g.Of(room).Leave()
			_, ahead := other.add(1)
			w.now += 100
			g.Open("room").Search(ahead, func() {})
			if replaced { // by a client at the position start, which needs the message
				g.Of(room).Leave()
				w.now++
				g.Open("room")
			}
			w.settle()
			if added, _ := g.add(1); added.Repeat == replaced || g.Of(room).Status().Position != *ahead {
				t.Errorf("replaced: %t; the repeat has the result %+v, want the position %v", replaced, added, ahead)
			}
		})
	}
}
