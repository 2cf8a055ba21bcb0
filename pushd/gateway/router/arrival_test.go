package router

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

func TestBroadcastBeforeALoginIsNoGapAfterAnUpgrade(t *testing.T) {
	old, second := newBench(t, 100), &replay.Resume{}
	old.Send(nil)
	old.now += 10
	old.Drop(h(1), old.login(t, "u", 1, &replay.Resume{}))
	old.Drop(h(1), old.login(t, "u", 1, second))
	upgrade := tell(t, old)
	upgrade.settled(t, upgrade.HandOver())
	upgrade.heir.now = old.now
	q := &replay.Resume{HasPos: true, Epoch: true, After: second.Pos}
	upgrade.heir.login(t, "u", 1, q)
	if q.Gap || upgrade.heir.Activity.Missed(q, 1000) {
		t.Error("the client gets a gap")
	}
}
