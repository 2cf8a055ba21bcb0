package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// SettingRow is a setting on one node.
type SettingRow struct {
	Node string `json:"node"`
	pushdapi.Setting
}

// Settings renders rows that are sorted by name. Nodes with the same explanation share it. No value is cut.
func Settings(rows []SettingRow, withDefaults bool, st Style) (lines []string) {
	hidden := 0
	for len(rows) > 0 {
		end := slices.IndexFunc(rows, func(r SettingRow) bool { return r.Name != rows[0].Name })
		if end < 0 {
			end = len(rows)
		}
		if withDefaults || slices.ContainsFunc(rows[:end], func(r SettingRow) bool { return len(r.Overrides) > 0 }) {
			lines = append(lines, settingLines(rows[:end], st)...)
		} else {
			hidden++
		}
		rows = rows[end:]
	}
	if hidden > 0 {
		lines = append(lines, "", fmt.Sprintf("%d more have their default: pushctl knob explain -o wide", hidden))
	}
	return lines
}

// Declaration says what a start setting is, how to set it, and when a change applies.
func Declaration(k *nodeconfig.Key) []string {
	applies := "when the node starts or is reloaded"
	if k.Live {
		applies = "live, for the whole fleet with pushctl apply"
	}
	lines := append(Block(k.Help, ""), "  set with   "+k.Name+", --"+k.Flag+" or "+k.Variable("pushd"), "  applies    "+applies)
	if item, isItem := configitem.OfKnob(keeperapi.ConfigPrefix + cmp.Or(k.Item, k.Name)); isItem {
		lines = append(lines, "  see also   the fleet's item: pushctl knob explain "+item.Knob())
	}
	return lines
}

func settingLines(rows []SettingRow, st Style) (lines []string) {
	var variants []*pushdapi.Setting
	nodes := map[*pushdapi.Setting][]string{}
	for i := range rows {
		r := &rows[i]
		at := slices.IndexFunc(variants, func(s *pushdapi.Setting) bool {
			return s.SettingValue == r.SettingValue && slices.Equal(s.Overrides, r.Overrides)
		})
		if at < 0 {
			at = len(variants)
			variants = append(variants, &r.Setting)
		}
		nodes[variants[at]] = append(nodes[variants[at]], Safe(r.Node))
	}
	for _, s := range variants {
		where := Fit(nodes[s], ", ", Columns/2)
		if len(variants) == 1 && len(rows) > 1 {
			where = "all " + units.Plural(int64(len(rows)), "node")
		}
		lines = append(lines, st.Apply(Strong, Safe(s.Name))+" on "+where)
		lines = append(lines, sourceLines(s)...)
	}
	return lines
}

// InEffect renders the node's view of a knob, unless s is nil.
func InEffect(s *pushdapi.Setting) []string {
	if s == nil {
		return nil
	}
	return sourceLines(s)
}

func sourceLines(s *pushdapi.Setting) []string {
	lines := []string{"  in effect  " + sourcedValue(s.SettingValue)}
	for _, v := range s.Overrides {
		if v.Source != pushdapi.SourceDefault || v.Value != "" {
			lines = append(lines, "  overrides  "+sourcedValue(v))
		}
	}
	return lines
}

func sourcedValue(v pushdapi.SettingValue) string {
	source := strings.TrimSpace(v.Source + " " + v.Where)
	if v.Source == pushdapi.SourceSettings {
		source = "item settings"
	}
	return Pad(Safe(cmp.Or(v.Value, units.Dash)), 24, false) + "  " + Safe(source)
}
