package config

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// KnobSource is the source of the knob values that come from the configuration.
const KnobSource = "config"

// stack has the values that the sources give to a setting, the weakest first.
type stack []pushdapi.SettingValue

func (c *Config) trace(a settings.Assignment) { c.assignments = append(c.assignments, a) }

// Explain returns each start setting and knob with its value in effect, its source and the values that it overrides.
// latest has the current item "settings", which a node adopts without an upgrade if no value changes. started and
// current are the knobs before the keepers' values applied, and now.
func (c *Config) Explain(latest *Config, started, current []knob.State) (all []pushdapi.Setting) {
	stacks := map[string]stack{}
	defaults := Default(os.Getenv)
	for _, k := range keys() {
		from := c
		if k.Live {
			from = latest
		}
		s := append(stack{{Value: k.Value.Text(&defaults), Source: pushdapi.SourceDefault}}, from.given(k.Name)...)
		s[len(s)-1].Value = k.Value.Text(c)
		stacks[k.Name] = s
	}
	for _, k := range current {
		if !configitem.IsKnob(k.Name) {
			stacks[k.Name] = c.knobStack(k, started)
			continue
		}
		item := strings.TrimPrefix(k.Name, keeperapi.ConfigPrefix)
		for _, key := range keys() {
			if key.Item == item && k.Value != knob.NoDocument {
				stacks[key.Name] = append(stacks[key.Name], pushdapi.SettingValue{Value: k.Value, Source: pushdapi.SourceItem, Where: item})
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(stacks)) {
		s := stacks[name]
		slices.Reverse(s)
		for i := range s {
			s[i].Value = withoutSecrets(s[i].Value)
		}
		all = append(all, pushdapi.Setting{Name: name, SettingValue: s[0], Overrides: s[1:]})
	}
	return all
}

// given returns the values that the sources of the configuration give to some keys.
func (c *Config) given(keys ...string) (s stack) {
	sources := map[settings.Layer]string{settings.LayerFile: pushdapi.SourceFile, settings.LayerOverlay: pushdapi.SourceSettings,
		settings.LayerVariable: pushdapi.SourceVariable, settings.LayerFlag: pushdapi.SourceFlag}
	for _, key := range keys {
		found := slices.DeleteFunc(slices.Clone(c.assignments), func(a settings.Assignment) bool { return a.Key != key })
		slices.SortStableFunc(found, func(a, b settings.Assignment) int { return cmp.Compare(a.Layer, b.Layer) })
		for _, a := range found {
			v := pushdapi.SettingValue{Value: a.Value, Source: sources[a.Layer], Where: a.Source}
			switch a.Layer {
			case settings.LayerOverlay:
				v.Where = ""
			case settings.LayerVariable, settings.LayerFlag:
				_, v.Where, _ = strings.Cut(a.Source, " ")
			}
			s = append(s, v)
		}
	}
	return s
}

func (c *Config) knobStack(k knob.State, started []knob.State) stack {
	start := knob.State{Source: pushdapi.SourceDefault} // an application may have added the knob later
	if i := slices.IndexFunc(started, func(s knob.State) bool { return s.Name == k.Name }); i >= 0 {
		start = started[i]
	}
	s := stack{{Value: k.Default, Source: pushdapi.SourceDefault}}
	variable, fromVariable := strings.CutPrefix(start.Source, "env ")
	switch {
	case start.Source == KnobSource:
		s = append(s, c.given(k.Name, "knobs."+k.Name)...) // log.level is a key too
	case fromVariable:
		s = append(s, pushdapi.SettingValue{Value: start.Value, Source: pushdapi.SourceVariable, Where: variable})
	case start.Source != pushdapi.SourceDefault:
		s = append(s, pushdapi.SettingValue{Value: start.Value, Source: pushdapi.SourceDefault, Where: "for the " + start.Source})
	}
	if k.Source != start.Source {
		s = append(s, pushdapi.SettingValue{Source: pushdapi.SourceKnob, Where: knobScope(k)})
	}
	s[len(s)-1].Value = k.Value
	return s
}

func knobScope(k knob.State) string {
	scope, scoped := strings.CutPrefix(k.Why, "set for ")
	switch {
	case k.Source == "admin":
		return "--local"
	case scoped:
		return k.Source + " for " + scope
	}
	return k.Source
}

// withoutSecrets masks the credentials in URLs. All other secrets are in files.
func withoutSecrets(value string) string {
	if strings.Contains(value, "://") || strings.Contains(value, "@") && !strings.HasPrefix(value, "/") {
		return redact.Webhook(value)
	}
	return value
}
