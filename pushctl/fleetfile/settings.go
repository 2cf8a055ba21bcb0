package fleetfile

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
)

// In the file, a label inherits the start settings of the fleet, and a node those of the fleet and of its labels. The
// keepers store a complete version of the item "settings" for each scope.

const settingsKnob = keeperapi.ConfigPrefix + configitem.Settings

func isSetting(name string) bool {
	key := nodeconfig.Find(name)
	return key != nil && key.Live
}

// combined returns the settings of some scopes, of which the later override the earlier.
func combined(own File, scopes ...keeperapi.Scope) configitem.Values {
	values := configitem.Values{}
	for _, scope := range scopes {
		for name, e := range own[scope] {
			if values[name] = e.Value; e.Value == (omit{}) {
				delete(values, name)
			}
		}
	}
	return values
}

// inherited returns the settings that a scope has without its own. own must have those of the wider scopes.
func (s *State) inherited(own File, scope keeperapi.Scope) configitem.Values {
	if scope == keeperapi.Fleet {
		return configitem.Values{}
	}
	return combined(own, append([]keeperapi.Scope{keeperapi.Fleet}, s.labelsWith(own, scope)...)...)
}

// ownSettings returns the settings in which each scope differs from what it inherits.
func (s *State) ownSettings() File {
	own, stored := File{}, File{}
	if k := s.knob(settingsKnob); k != nil {
		for _, v := range k.Values {
			if s.Templates[s.document(v.Scope, settingsKnob)] != "" {
				stored[v.Scope] = nil
			}
		}
	}
	for _, scope := range stored.Scopes() {
		inherited, version, labels := s.inherited(own, scope), s.settings(scope), s.labelsWith(own, scope)
		for _, name := range nodeconfig.LiveKeys() {
			settles := len(labels) > 1 && slices.ContainsFunc(labels, func(label keeperapi.Scope) bool { return own[label][name].Value != nil })
			switch {
			case !settles && reflect.DeepEqual(version[name], inherited[name]):
			case version[name] == nil:
				own.put(scope, name, Entry{Value: omit{}})
			default:
				own.put(scope, name, Entry{Value: version[name]})
			}
		}
	}
	return own
}

// compareSettings plans the item "settings".
func (pl *planner) compareSettings(all File) {
	if k := pl.state.knob(settingsKnob); k != nil {
		for _, v := range k.Values { // a scope may have no setting that differs
			all.put(v.Scope, settingsKnob, Entry{})
		}
	}
	own, versions := File{}, map[keeperapi.Scope]configitem.Values{}
	for _, scope := range all.Scopes() {
		pl.addOwnSettings(own, scope)
		versions[scope] = combined(own, slices.Concat([]keeperapi.Scope{keeperapi.Fleet}, pl.state.labelsWith(own, scope), []keeperapi.Scope{scope})...)
	}
	pl.checkSettingOverlaps(own, versions)
	item, _ := configitem.OfKnob(settingsKnob)
	for _, scope := range all.Scopes() {
		current, exists := pl.state.settings(scope), pl.state.document(scope, settingsKnob) != ""
		if !exists && scope != keeperapi.Fleet {
			current = pl.state.inherited(own, scope)
		}
		same, hasOwn := string(current.TOML()) == string(versions[scope].TOML()), len(own[scope]) > 0
		joinsLabels := hasOwn && !exists && len(pl.state.labelsWith(own, scope)) > 1
		if same && !joinsLabels && (hasOwn || !exists || !pl.mayHideALabel(own, scope)) {
			continue
		}
		change := ItemChange{Scope: scope, Item: item}
		if hasOwn {
			change.Template = append([]byte("# from pushctl apply\n"), versions[scope].TOML()...)
		}
		pl.Items = append(pl.Items, change)
	}
}

// mayHideALabel reports whether a label is on a node that has another label with settings.
func (pl *planner) mayHideALabel(own File, scope keeperapi.Scope) bool {
	return scope.Layer() == keeperapi.LayerGroup && slices.ContainsFunc(pl.state.Nodes, func(n keeperapi.NodeInfo) bool {
		return scope.Covers(n.ID, n.Labels) && len(pl.state.labelsWith(own, keeperapi.NodeScope(n.ID))) > 0
	})
}

// addOwnSettings adds the settings that a scope has after the plan, apart from those that it inherits.
func (pl *planner) addOwnSettings(own File, scope keeperapi.Scope) {
	implied := pl.forDomains(scope)
	for _, name := range nodeconfig.LiveKeys() {
		e, inFile := pl.want[scope][name]
		have, exists := pl.have[scope][name]
		switch {
		case inFile && (e.Value != omit{} || scope != keeperapi.Fleet):
			own.put(scope, name, e)
		case implied[name] != nil:
			own.put(scope, name, Entry{Value: implied[name]})
		case exists && pl.keeps(scope, name):
			own.put(scope, name, have)
		}
	}
}

// forDomains returns the listeners that the fleet's domains need, unless the file has its own. As with pushctl domain
// add, the first domain opens port 443.
func (pl *planner) forDomains(scope keeperapi.Scope) configitem.Values {
	e, _ := pl.wanted(scope, domainsKnob)
	_, ownTLS := pl.wanted(scope, "listen_tls")
	_, ownProxy := pl.wanted(scope, "listen_proxy_tls")
	if names, isTable := e.Value.(table); scope != keeperapi.Fleet || e.Value == nil || isTable && len(names) == 0 || ownTLS || ownProxy {
		return nil
	}
	values := pl.state.settings(scope)
	if _, hasDomains := pl.have[scope][domainsKnob]; !hasDomains {
		values.AddHTTPS(nil)
	}
	maps.DeleteFunc(values, func(name string, _ any) bool { return !strings.HasSuffix(name, "_tls") && name != "api.on_client_port" })
	return values
}
