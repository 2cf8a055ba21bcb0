package fleetfile

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// Of two labels on a node, the keepers prefer the newer value. A file has no history, so it must not leave that choice to them.

// labelsOf returns the scopes of a node's labels, in order.
func labelsOf(n *keeperapi.NodeInfo) (scopes []keeperapi.Scope) {
	for _, name := range sorted(n.Labels) {
		scopes = append(scopes, keeperapi.Scope(name+"="+n.Labels[name]))
	}
	return scopes
}

// final returns the entry that a scope has after the plan. Only an entry of the file has a Where.
func (pl *planner) final(scope keeperapi.Scope, name string) (Entry, bool) {
	if e, wanted := pl.wanted(scope, name); wanted {
		return e, true
	}
	e, exists := pl.have[scope][name]
	return e, exists && !pl.Prune
}

// comparable returns a text that is equal for equal values of a knob or an item.
func (pl *planner) comparable(name string, e Entry) string {
	text, isKnobText := e.Value.(knobText)
	if k := pl.state.knob(name); k != nil && !isKnobText && !configitem.IsKnob(name) {
		if value, err := valueOf(k, e.Value); err == nil {
			return value
		}
	}
	return cmp.Or(string(text), fmt.Sprint(e.Value))
}

// checkOverlaps refuses a knob or an item to which two labels of a node give different values, unless the node has its own.
func (pl *planner) checkOverlaps(all File) {
	reported := map[[3]string]bool{}
	for i := range pl.state.Nodes {
		n := &pl.state.Nodes[i]
		first := map[string]keeperapi.Scope{}
		for _, scope := range labelsOf(n) {
			for _, name := range sorted(all[scope]) {
				e, has := pl.final(scope, name)
				if _, own := pl.final(keeperapi.NodeScope(n.ID), name); !has || own || isSetting(name) {
					continue
				}
				first[name] = cmp.Or(first[name], scope)
				other, _ := pl.final(first[name], name)
				where, pair := cmp.Or(e.Where, other.Where), [3]string{name, string(first[name]), string(scope)}
				if where != "" && !reported[pair] && pl.comparable(name, e) != pl.comparable(name, other) {
					reported[pair] = true
					pl.mistakes.add(overlapError(where, n.ID, name, first[name], scope))
				}
			}
		}
	}
}

func overlapError(where, node, name string, a, b keeperapi.Scope) error {
	return fmt.Errorf("%s: the node %s has the labels %s and %s, which give %s different values: keep one value, or set it in [%s]",
		where, node, a, b, name, Key(string(keeperapi.NodeScope(node))))
}

// labelsWith returns the labels of a node's scope that have settings of their own. It returns nil for other scopes.
func (s *State) labelsWith(own File, scope keeperapi.Scope) []keeperapi.Scope {
	i := slices.IndexFunc(s.Nodes, func(n keeperapi.NodeInfo) bool { return keeperapi.NodeScope(n.ID) == scope })
	if i < 0 {
		return nil
	}
	return slices.DeleteFunc(labelsOf(&s.Nodes[i]), func(label keeperapi.Scope) bool { return len(own[label]) == 0 })
}

// checkSettingOverlaps refuses the settings of two labels on a node unless they are equal, because a node gets only one
// version of the item. A node with settings of its own has a version that combines them, and must settle their conflicts.
func (pl *planner) checkSettingOverlaps(own File, versions map[keeperapi.Scope]configitem.Values) {
	reported := map[[2]keeperapi.Scope]bool{}
	for _, n := range pl.state.Nodes {
		node := keeperapi.NodeScope(n.ID)
		labels := pl.state.labelsWith(own, node)
		for i, b := range labels {
			for _, a := range labels[:i] {
				pair, where := [2]keeperapi.Scope{a, b}, ""
				for _, name := range sorted(own[b]) {
					e, other := own[b][name], own[a][name]
					where = cmp.Or(where, e.Where)
					if at := cmp.Or(e.Where, other.Where); at != "" && other.Value != nil && own[node][name].Value == nil && !reported[pair] && e.Literal() != other.Literal() {
						reported[pair] = true
						pl.mistakes.add(overlapError(at, n.ID, name, a, b))
					}
				}
				for _, name := range sorted(own[a]) {
					where = cmp.Or(where, own[a][name].Where)
				}
				if where != "" && len(own[node]) == 0 && !reported[pair] && string(versions[a].TOML()) != string(versions[b].TOML()) {
					reported[pair] = true
					pl.mistakes.add(fmt.Errorf("%s: the node %s has the labels %s and %s, but can take start settings from only one label: give both the same settings, or repeat one of the settings in [%s], which then inherits the others",
						where, n.ID, a, b, Key(string(node))))
				}
			}
		}
	}
}
