package session_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// A stalled loop misses ticks, so the clock does not show whether a goodbye has been said. Here the loop ticks while
// the clock stands still.
func TestNextRoundOfADrainFollowsTheLastGoodbye(t *testing.T) {
	const notice = time.Minute
	r := sessiontest.New(t)
	first := r.Stream("user=first", "*/*")
	var asked int
	r.Do(func() { asked = r.Table.SendAway(10, notice) })
	if asked != 1 {
		t.Fatalf("the first round asked %d clients, want 1", asked)
	}
	second := r.Stream("user=second", "*/*")

	r.Do(func() {
		for range notice/r.Loop.TickEvery() + 1 {
			if asked = r.Table.SendAway(10, notice); asked > 0 {
				return
			}
			r.Table.Tick()
		}
	})
	if asked != 1 {
		t.Fatalf("the second round asked %d clients, want only the new one", asked)
	}
	first.ExpectType("drain")
	ended(first, push.CloseDrain)
	second.ExpectType("drain")
}
