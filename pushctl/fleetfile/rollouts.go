package fleetfile

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// Governs reports whether the file decides a knob or an item in some scope: it has it, or would remove it.
func (p *Plan) Governs(knob string) bool {
	if item, isItem := configitem.OfKnob(knob); isItem && (item.Internal || !p.state.Whole) {
		return false
	}
	for _, scope := range p.want.Scopes() {
		for name := range p.want[scope] {
			if name == knob || knob == settingsKnob && isSetting(name) {
				return true
			}
		}
	}
	return p.prune
}

// Rollouts returns the running rollouts that change for good what the file decides. Until they end, nobody can tell
// whether the fleet will match the file.
func (p *Plan) Rollouts() (ids []string) {
	governsKnob := func(a keeperapi.Assign) bool { return p.Governs(a.Knob) }
	governsToken := func(t keeperapi.TokenSet) bool {
		_, inFile := p.want[tokens][t.Name]
		return inFile || p.prune && p.state.Whole
	}
	for _, r := range p.state.Rollouts {
		if r.Phase == keeperapi.PhaseRunning && r.Deadline == 0 && (slices.ContainsFunc(r.Assignments(), governsKnob) || slices.ContainsFunc(r.Tokens, governsToken)) {
			ids = append(ids, r.ID)
		}
	}
	return ids
}
