package agent

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

func TestRolloutIsUndoneByACriticalIncidentThatItHasBegun(t *testing.T) {
	lost := func(share float64) []Harm {
		return []Harm{{Name: "shop dropping", Share: share, Critical: share >= 0.25, Message: "users lose messages"}}
	}
	f := func(name string, value *keeperapi.Held, before, after []Harm, undone bool) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var harms atomic.Pointer[[]Harm]
				harms.Store(&before)
				n := fresh(t)
				n.cfg.Harms = func() []Harm { return *harms.Load() }
				defer n.start(true).end()
				n.full(9, knobs{messages: value})
				n.pass(10 * time.Second)
				harms.Store(&after)
				n.pass(guardEvery)
				broke := n.wire.broke()
				if (broke != nil) != undone {
					t.Fatalf("reported %+v", broke)
				}
				if !undone {
					return
				}
				n.holds(messages, "1024 fleet after r9")
				if broke[0].Rollout != "ro1" || broke[0].Revision != 9 || !strings.HasPrefix(broke[0].Figures, "users lose messages") {
					t.Errorf("reported %+v", broke)
				}
			})
		})
	}
	rollout, intended := canary(9, "256", later("1024")), canary(9, "256", later("1024"))
	intended.Intended = true
	f("new", rollout, nil, lost(0.3), true)
	f("a warning turns critical", rollout, lost(0.06), lost(0.3), true)
	f("a critical incident grows", rollout, lost(0.3), lost(0.6), true)
	f("only a warning", rollout, nil, lost(0.2), false)
	f("older than the rollout", rollout, lost(0.5), lost(0.55), false)
	f("intended", intended, nil, lost(1), false)
	f("no rollout", fleet(9, "256"), nil, lost(1), false)
}
