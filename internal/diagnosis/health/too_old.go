package health

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/system/build"
)

// tooOld returns the refusal of each node whose release cannot run in this fleet, by name.
func (v *View) tooOld() map[string]error {
	all := map[string]error{}
	if k := v.BestKeeper(); k != nil {
		for _, n := range k.TooOld {
			all[n.ID] = build.Check("the node "+n.ID, n.Version)
		}
	}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.TooOld != nil {
			all[n.Name] = n.TooOld
		}
	}
	maps.DeleteFunc(all, func(_ string, refusal error) bool { return refusal == nil })
	return all
}

func nodesTooOld(v *View) []Finding {
	refusals := v.tooOld()
	if len(refusals) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(refusals))
	return []Finding{finding("refused, because "+refusals[names[0]].Error(), names...)}
}
