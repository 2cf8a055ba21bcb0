package agent

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Keepers of release 0.3.0 still send the guard of a finished rollout.
func TestGuardEndsWithItsRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := fresh(t).start(true)
		h := guarded(fleet(9, "256"), "drops.10s < 5/s", later("1024"))
		h.Rollout = "ro1"
		n.full(9, knobs{messages: h})
		n.figures.set("drops.10s", 13)
		n.pass(time.Minute)
		n.holds(messages, "256 fleet r9")
		n.end()
	})
}

func TestEveryRevertIsReported(t *testing.T) {
	f := func(want string, fault func(*node)) {
		synctest.Test(t, func(t *testing.T) {
			reverts := make(chan string, 10)
			n := fresh(t)
			n.cfg.OnRevert = func(knobs, why string) { reverts <- knobs + ": " + why }
			n.start(true)
			n.full(9, knobs{messages: guarded(canary(9, "256", nil), "drops.10s < 5/s", later("1024"))})
			fault(n)
			n.pass(time.Minute)
			n.end()
			if len(reverts) != 1 {
				t.Fatalf("%d reports, want one with %q", len(reverts), want)
			}
			if got := <-reverts; !strings.HasPrefix(got, messages+": "+want) {
				t.Errorf("reported %q, want %q", got, want)
			}
		})
	}
	f("the guard of r9 failed: drops.10s 13", func(n *node) { n.figures.set("drops.10s", 13) })
	f("no keeper has responded", func(n *node) { n.wire.link(false) })
	f("crashed", func(n *node) {
		n.die()
		n.start(true)
	})
}

func TestGuardInAnOldSpellingKeepsItsLimit(t *testing.T) {
	for _, fromDisk := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := fresh(t).start(true)
			n.full(9, knobs{messages: guarded(fleet(9, "256"), "drops.10s < 5.000/s", later("1024"))})
			n.figures.set("drops.10s", 4)
			n.pass(time.Minute)
			if fromDisk {
				n.die()
				n.start(false)
			}
			n.holds(messages, "256 fleet r9")
			n.figures.set("drops.10s", 6)
			n.pass(time.Minute)
			n.holds(messages, "1024 fleet after r9")
			n.end()
		})
	}
}
