package router

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

func leftIncomplete(t *testing.T) *bench {
	old := newFleetBench(t, "old", 100)
	old.Drop(h(1), old.login(t, "u", 1, &replay.Resume{}))
	old.MarkIncomplete("u")
	return old
}

func TestIncompleteLoginGivesOnlyAFollowerAGapOnAnotherNode(t *testing.T) {
	for _, follower := range []bool{false, true} {
		old, next := leftIncomplete(t), newBench(t, 100)
		q, request := &replay.Resume{}, &replay.Request{User: "u", Epoch: "old", Groups: []string{"news"}, Follower: follower}
		next.login(t, "u", 1, q)
		next.ResumeFrom(request, transfer(t, old, next, request), q)
		if gap := q.Gap || next.Activity.Missed(q, 0); gap != follower {
			t.Errorf("follower %t: gap is %t", follower, gap)
		}
		old.close()
		next.close()
	}
}

func TestIncompleteLoginSurvivesAnUpgrade(t *testing.T) {
	for _, follower := range []bool{false, true} {
		old, first := newBench(t, 100), &replay.Resume{}
		old.Drop(h(1), old.login(t, "u", 1, first))
		upgrade := tell(t, old)
		if err := upgrade.Rest(); err != nil {
			t.Fatal(err)
		}
		old.MarkIncomplete("u")
		upgrade.settled(t, upgrade.HandOver())
		upgrade.heir.Complete("u", follower)
		q := &replay.Resume{HasPos: true, Epoch: true, After: first.Pos}
		upgrade.heir.login(t, "u", 1, q)
		if q.Gap != follower {
			t.Errorf("follower %t: gap is %t", follower, q.Gap)
		}
	}
}
