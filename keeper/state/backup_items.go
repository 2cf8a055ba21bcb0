package state

import (
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// KeepItems returns a backup whose restore removes none of the current values of the knobs in items, and
// does not change the knobs in skipped. Editing the backup works with keepers of every version.
func (s *State) KeepItems(b keeperapi.Backup, items, skipped []string, now keeperapi.Time) (keeperapi.Backup, error) {
	old, no := unpack(&b)
	if no != nil {
		return b, no
	}
	edited := len(skipped) > 0
	for scope := range old.scopes {
		for _, knob := range skipped {
			old.put(place{scope, knob}, nil)
		}
	}
	current, _, _ := s.Values()
	for scope, values := range current {
		for _, knob := range items {
			if p := (place{scope, knob}); values[knob] != nil && stillAt(old.at(p), now) == nil {
				old.put(p, values[knob])
				edited = true
			}
		}
	}
	if !edited {
		return b, nil
	}
	packed, err := old.Backup()
	b.State = packed.State
	return b, err
}
