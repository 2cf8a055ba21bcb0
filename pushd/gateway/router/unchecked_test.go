package router

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

func TestUncheckedPositionOnAnotherNode(t *testing.T) {
	for _, groups := range [][]string{nil, {"news"}} {
		old, next := newFleetBench(t, "old", 100), newBench(t, 100)
		old.Drop(h(1), old.login(t, "u", 1, &replay.Resume{}))
		old.DeferCheck("u")
		q, request := &replay.Resume{}, &replay.Request{User: "u", Epoch: "old", Groups: groups}
		next.login(t, "u", 1, q)
		next.ResumeFrom(request, transfer(t, old, next, request), q)
		if gap := q.Gap || next.Activity.Missed(q, 0); gap != (groups != nil) {
			t.Errorf("groups %v: gap is %v", groups, gap)
		}
		old.close()
		next.close()
	}
}

func TestUncheckedPositionAfterAnUpgrade(t *testing.T) {
	old, first := newBench(t, 100), &replay.Resume{}
	old.Drop(h(1), old.login(t, "u", 1, first))
	old.DeferCheck("u")
	upgrade := tell(t, old)
	upgrade.settled(t, upgrade.HandOver())
	q := &replay.Resume{HasPos: true, Epoch: true, After: first.Pos}
	upgrade.heir.login(t, "u", 1, q)
	if !q.Gap {
		t.Error("the client gets no gap")
	}
}
