package nodes

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func TestSettingsSoakOnceTheyAreInForce(t *testing.T) {
	// The node reports the figure from the given second on.
	f := func(figure string, from int, want string) {
		t.Helper()
		s := &stage{T: t, now: stageStart}
		s.d = &Sessions{cfg: Config{State: state.New(), Now: func() keeperapi.Time { return s.now }}}
		schema := keeperapi.Schema{{Name: "config.settings", Type: "enum", Default: "none", Values: []string{"none", "DOCUMENT,…"}}}
		s.apply(state.Command{Op: state.OpJoin, Body: keeperapi.Join{ID: "gw", Schema: schema.Hash(), Definition: schema, LeaseMS: 3_600_000}})
		s.apply(state.Command{Op: state.OpDocument, Body: keeperapi.Document{ID: "doc-1", Item: "settings"}})
		started := s.apply(state.Command{Op: state.OpRolloutStart, Body: keeperapi.RolloutStart{Steps: []string{"1", "all"}, SoakMS: 10_000,
			Changes: []keeperapi.Assign{{Knob: "config.settings", Scope: keeperapi.Fleet, Value: "doc-1"}}}})
		all := s.d.cfg.State.Rollouts()
		s.d.trials.prune(all)
		for second := range 600 {
			s.now = stageStart + keeperapi.Time(1000*second)
			load := map[string]float64{pushdapi.LoadSettingsApplied: 1}
			if second >= from {
				load[figure] = float64(started.Revision)
			}
			seen := map[string]Seen{"gw": {Applied: started.Revision, Acked: started.Revision, Reported: true, Load: load}}
			l := s.d.look(all[0], seen)
			s.d.trials.judge(&l, all, s.d.cfg.State.Nodes(), seen)
			s.d.trials.followSettings(&l, seen, s.d.cfg.State)
			if c, acts := commandFor(&all[0], decide(l)); acts {
				if got := fmt.Sprint(c.Op, " at ", second); got != want {
					t.Errorf("%s from %d s: %s, want %s", figure, from, got, want)
				}
				return
			}
		}
		t.Error("the rollout never moves")
	}
	f(pushdapi.LoadSettingsApplied, 0, "rollout_advance at 10")
	f(pushdapi.LoadSettingsApplied, 51, "rollout_advance at 60")
	f(pushdapi.LoadSettingsFailed, 5, "rollout_break at 5")
	f(pushdapi.LoadSettingsApplied, 600, "rollout_break at 120")
}
