package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// hangingBesideFast subscribes to the groups "slow", whose handler waits for its result on finish, and "fast".
func hangingBesideFast(w *world, slow, fast *recorder, finish chan error) (*Subscription, *end) {
	options := slow.options(gpos(1))
	options.OnMessage = func(context.Context, Message) error { return <-finish }
	s := w.Subscribe("slow", options)
	w.Subscribe("fast", fast.options(gpos(1)))
	w.line().hello("") // this request was under way without the groups
	l := w.line()
	l.hello(`,"subscribed":[1,1],"pos":"e-0-1-1"`)
	return s, l
}

func storedMessage(group string, n int) string {
	return fmt.Sprintf(`{"group":%q,"pos":"e-0-1-%d","data":%[2]d}`, group, n)
}

func TestHangingHandlerHoldsUpOnlyItself(t *testing.T) {
	inWorld(t, Options{Concurrent: true}, func(w *world) {
		var slow, fast recorder
		finish := make(chan error)
		s, l := hangingBesideFast(w, &slow, &fast, finish)
		l.say(storedMessage("slow", 2), storedMessage("fast", 3), groupMessage("slow", 4), groupMessage("fast", 5))
		same(t, append(fast.all(), w.Pos(), s.Pos()), "3", "5", "e-0-1-1", gpos(1)+"~e-0-1-1")
		finish <- nil
		finish <- errors.New("failed")
		<-w.ended
		w.run()
		same(t, append(w.line().query["subscribe"], w.Pos()), "fast@"+gpos(5), "slow@"+gpos(1), "e-0-1-3")
	})
}

func TestOverflowReachesOnlyTheHangingHandler(t *testing.T) {
	inWorld(t, Options{Concurrent: true}, func(w *world) {
		var slow, fast recorder
		finish := make(chan error)
		_, l := hangingBesideFast(w, &slow, &fast, finish)
		for n := range inboxMax + 10 {
			l.say(storedMessage("slow", n+2))
		}
		l.say(storedMessage("fast", 2000))
		time.Sleep(hangingAfter)
		synctest.Wait()
		same(t, append(fast.all(), w.Pos()), "2000", "e-0-1-1")
		close(finish)
		synctest.Wait()
		same(t, append(slow.all(), w.Pos()), "overflow", "e-0-1-2000")
	})
}

func TestGapOfTheInboxWaitsForAClientWithAHandler(t *testing.T) {
	f := func(gap frame, want string) {
		t.Helper()
		c := New("", Options{Pos: "e-0-1"})
		for _, next := range []frame{gap, {Type: "position", Pos: "e-0-5"}} {
			c.finish(c.begin(&next))
		}
		same(t, []string{c.Pos()}, want)
	}
	f(frame{Type: "gap", Gap: Gap{Reason: "ttl"}}, "e-0-1")
	f(frame{Type: "gap", After: "e-0-1", Pos: "e-0-5"}, "e-0-1")
	f(frame{Type: "gap", After: "old-3-1", Pos: "e-0-1"}, "e-0-5")
}
