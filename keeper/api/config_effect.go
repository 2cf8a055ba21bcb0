package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

// itemChange compares the documents of a delta, which is one of events. It returns nil for other knobs. Where a scope
// has no version, the fleet's applies.
func (s *Server) itemChange(d keeperapi.Delta, events []keeperapi.Event) *keeperapi.ItemChange {
	if !configitem.IsKnob(d.Knob) {
		return nil
	}
	before, after := d.Old, d.New
	if d.Scope != keeperapi.Fleet {
		fleetBefore := s.cfg.State.Says(keeperapi.Fleet, d.Knob)
		fleetAfter := fleetBefore
		for _, e := range events {
			if e.Knob == d.Knob && e.Scope == keeperapi.Fleet && e.ChangesValues() {
				fleetBefore, fleetAfter = e.Old, e.Value
			}
		}
		before, after = cmp.Or(before, fleetBefore), cmp.Or(after, fleetAfter)
	}
	removed, added := configitem.Diff(s.linesOf(before), s.linesOf(after))
	return &keeperapi.ItemChange{Removed: removed[:min(len(removed), keeperapi.NamesMax)], RemovedLines: len(removed),
		Added: added[:min(len(added), keeperapi.NamesMax)], AddedLines: len(added)}
}

// linesOf returns nil unless id is a document.
func (s *Server) linesOf(id string) []configitem.Line {
	d, ok := s.cfg.State.Document(id)
	if !ok {
		return nil
	}
	lines, _ := configitem.Describe(d.Item, d.Content) // the keepers store only valid documents
	return lines
}

// warningsOnly asks the nodes about the items of a change that they cannot refuse.
func (s *Server) warningsOnly(ctx context.Context, ask func(string, map[string]string) *nodes.Question) []keeperapi.Warning {
	_, warnings := s.cfg.Sessions.Check(ctx, func(id string, labels map[string]string) *nodes.Question {
		q := ask(id, labels)
		if q == nil || !slices.ContainsFunc(slices.Collect(maps.Keys(q.Values)), configitem.IsKnob) {
			return nil
		}
		return q
	})
	return warnings
}

// hiddenVersions warns of the nodes that keep a version of a changed item from a narrower scope.
func (s *Server) hiddenVersions(changes []keeperapi.Delta) []keeperapi.Warning {
	hidden := map[string][]string{} // nodes by text
	for _, d := range changes {
		if !configitem.IsKnob(d.Knob) {
			continue
		}
		for _, n := range s.cfg.State.Nodes() {
			h, ok := s.cfg.State.HeldBy(n.ID, d.Knob)
			narrower := ok && h.Layer != keeperapi.LayerCanary && h.Layer.Above(d.Scope.Layer())
			changesToo := slices.ContainsFunc(changes, func(o keeperapi.Delta) bool { return o.Knob == d.Knob && o.Scope == h.Scope })
			if !narrower || changesToo || !d.Scope.Covers(n.ID, n.Labels) {
				continue
			}
			text := fmt.Sprintf("the change of %[1]s has no effect, because the version for %[2]s applies: change that version too, or run pushctl config unset %[1]s --on %[2]s",
				strings.TrimPrefix(d.Knob, keeperapi.ConfigPrefix), h.Scope)
			hidden[text] = append(hidden[text], n.ID)
		}
	}
	return nodes.Warnings(hidden)
}
