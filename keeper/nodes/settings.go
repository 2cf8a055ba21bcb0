package nodes

import (
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// switchMaxMS is how long the nodes of one step, which take turns, may need to switch to new start settings.
const switchMaxMS = 120_000

// followSettings adds to a look which nodes do not serve with the rollout's start settings yet. A node acknowledges
// them at once, but applies them later by a live upgrade, and only then can they soak. It must follow judge.
func (t *trials) followSettings(l *look, seen map[string]Seen, s *state.State) {
	const knob = keeperapi.ConfigPrefix + configitem.Settings
	if _, changes := l.rollout.Values[knob]; !changes {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.byRollout[l.rollout.ID]
	for i := range l.reached {
		n := &l.reached[i]
		if h, _ := s.HeldBy(n.id, knob); own.switched[n.id] || n.dead || h.Rollout != l.rollout.ID {
			continue
		}
		at := seen[n.id]
		inForce, follows := at.Load[pushdapi.LoadSettingsApplied]
		heard := n.applied && at.Reported
		switch {
		case heard && (!follows || inForce >= float64(at.Acked)):
			own.switched[n.id] = true
		case heard && at.Load[pushdapi.LoadSettingsFailed] >= float64(at.Acked):
			n.nacked = "it cannot switch to the settings; see its log"
		default:
			n.switching, own.switchedAt = true, l.now
		}
	}
	l.switchedAt = own.switchedAt
}
