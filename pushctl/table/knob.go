package table

import (
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// KnobRow is a knob with the node that has it.
type KnobRow struct {
	Node string `json:"node"`
	pushdapi.Knob
}

// Knobs renders the list; only knobs that were changed show their default.
func Knobs(rows []KnobRow, wide bool, st Style) []string {
	if len(rows) == 0 {
		return []string{"no knob matches"}
	}
	several := false
	g := &Grid{Columns: []Column{{Head: "NODE", Wide: true}, {Head: "KNOB"}, {Head: "VALUE", Right: true},
		{Head: "DEFAULT", Right: true}, {Head: "RANGE", Spare: true}, {Head: "ACTS", Spare: true}, {Head: "RISK", Spare: true}, {Head: "FROM", Wide: true},
		{Head: "WHY", Wide: true}, {Head: "HELP", Wide: true}}}
	changed := 0
	for i := range rows {
		k := &rows[i]
		several = several || k.Node != rows[0].Node
		mark, def := Plain, units.Dash
		if k.Value != k.Default {
			mark, def = Warn, listed(k.Default, wide)
			changed++
		}
		g.Rows = append(g.Rows, []Text{{S: Safe(name(k.Node))}, {S: Safe(k.Name)}, {listed(k.Value, wide), mark}, {S: def},
			{S: listedRange(knobRange(&k.Knob), k.Values, wide)}, {S: acts(k.Acts)}, {S: k.Risk}, {S: k.Source}, {S: Safe(k.Why)}, {S: k.Help}})
	}
	g.Columns[0].Wide = !several
	lines := g.Lines(st.Columns(wide), st)
	return append(lines, "", fmt.Sprintf("%s, %d not at default. Show details: pushctl knob get NAME --local",
		units.Plural(int64(len(rows)), "knob"), changed))
}

// listed is a value beside others, from which a list must not take the room.
func listed(s string, wide bool) string {
	if wide || !strings.Contains(s, ",") {
		return value(s)
	}
	return Cut(value(s), 12)
}

// listedRange is a range beside others. A long list of choices is counted, so that it does not take their room.
func listedRange(text string, choices []string, wide bool) string {
	if wide || len(choices) == 0 || Width(text) <= 12 {
		return text
	}
	return units.Plural(len(choices), "choice")
}

// value shows an empty value as such.
func value(s string) string {
	if s == "" {
		return `""`
	}
	return Safe(s)
}

func knobRange(k *pushdapi.Knob) string {
	switch {
	case len(k.Values) > 0:
		return strings.Join(k.Values, "|")
	case k.Type == "bool":
		return "true|false"
	case k.Min != "" || k.Max != "":
		return k.Min + "…" + k.Max
	}
	return units.Dash
}

// Knob explains one knob.
func Knob(k *KnobRow, now time.Time, st Style) []string {
	from := "from " + or(k.Source)
	if !k.At.IsZero() && k.Source != "default" {
		from += ", " + units.Seconds(round(now.Sub(k.At).Seconds())) + " ago"
	}
	if k.Why != "" {
		from += `, "` + Safe(k.Why) + `"`
	}
	unit := orNone(k.Unit != "" && !strings.HasSuffix(k.Value, k.Unit) && k.Type == "int", " "+k.Unit)
	head := st.Apply(Strong, Safe(k.Name)+" = "+value(k.Value)+unit)
	lines := []string{head + "   " + from}
	lines = append(lines, Block(k.Help, "  ")...)
	return append(lines, Block(fmt.Sprintf("default %s, range %s, %s, risk %s, on %s",
		value(k.Default), knobRange(&k.Knob), Acts(k.Acts), or(k.Risk), Safe(name(k.Node))), "  ")...)
}

// acts is Acts for a column.
func acts(s string) string {
	if s == "new connections" {
		return "new conns"
	}
	return s
}

// Acts says in words when a change takes hold.
func Acts(acts string) string {
	switch acts {
	case "live":
		return "live, no reconnects"
	case "new connections":
		return "for new connections; open ones keep the old value"
	case "restart":
		return "after a restart of pushd"
	}
	return or(acts)
}

// KnobChange says what a set did, or would do.
func KnobChange(node string, c *pushdapi.KnobChange, unit string) string {
	rev := fmt.Sprintf("r%d", c.Revision)
	if c.DryRun {
		rev = "dry run"
	}
	what := value(c.Old) + " → " + value(c.New)
	if c.Old == c.New {
		what = value(c.New) + ", unchanged"
	}
	return strings.Join([]string{rev, Safe(c.Name), what + orNone(unit != "", "  "+unit), Safe(node), Acts(c.Acts)}, "  ")
}

// FleetKnob explains one knob over the fleet.
func FleetKnob(k *keeperapi.KnobInfo, now time.Time, wide bool, st Style) []string {
	val, from := k.Default, "the default"
	if v := At(k, keeperapi.Fleet); v != nil {
		val, from = v.Value.Value, ValueFrom(v, now)
	}
	head := Safe(k.Name) + " = " + Quantity(&k.Decl, val)
	lines := side(head, from, st)
	lines = append(lines, Block(Safe(k.Help), "  ")...)
	lines = append(lines, Block(Declared(&k.Decl)+", on "+units.Plural(int64(k.Nodes), "node")+
		orNone(k.Variants > 1, fmt.Sprintf(", whose builds have %d different definitions of it", k.Variants)), "  ")...)
	if more := scopeLines(k, now, wide, st); more != nil {
		lines = append(append(lines, ""), more...)
	}
	if k.Rollout != "" {
		lines = append(lines, "", "a rollout is running: pushctl knob rollout status "+Safe(k.Rollout))
	}
	if f := k.Frozen; f != nil {
		lines = append(append(lines, ""), Block(freezeLine(f, now), "")...)
	}
	return lines
}

// side puts text three columns behind a strong head, or below when it is long.
func side(head, text string, st Style) []string {
	if Width(head)+3+Width(text) <= Columns {
		return []string{st.Apply(Strong, head) + "   " + text}
	}
	return append([]string{st.Apply(Strong, head)}, Block(text, "  ")...)
}

// Declared is what a node declares about a knob.
func Declared(d *keeperapi.Decl) string {
	return fmt.Sprintf("default %s, range %s%s, %s, risk %s", value(d.Default), declRange(d),
		orNone(d.Unit != "" && d.Type == "int", " "+d.Unit), Acts(d.Acts), or(d.Risk))
}

// ValueFrom says where a value comes from: fleet r377, maria 12d ago, "why".
func ValueFrom(v *keeperapi.ScopedValue, now time.Time) string {
	s := "from " + ScopeName(v.Scope) + " " + Rev(v.Revision) + ", " + by(&v.Value, now) + quoted(v.Why)
	return s + until(&v.Value, now)
}

// until says when a temporary value ends, and what comes then.
func until(v *keeperapi.Value, now time.Time) string {
	s := orNone(v.Guard != "", "; guard "+Safe(v.Guard)+orNone(v.Rollout != "", " during the rollout"))
	if v.Deadline == 0 {
		return s
	}
	then := "nothing"
	if v.Before != nil {
		then = value(v.Before.Value)
	}
	return s + "; for " + remains(v.Deadline, now) + " more, then " + then
}

// scopeLines lists what each scope says, when that is more than the fleet's.
func scopeLines(k *keeperapi.KnobInfo, now time.Time, wide bool, st Style) []string {
	if len(k.Values) == 0 || len(k.Values) == 1 && k.Values[0].Scope == keeperapi.Fleet {
		return nil
	}
	g := &Grid{Columns: []Column{{Head: "  SCOPE", Key: true}, {Head: "VALUE", Right: true}, {Head: "REV", Right: true}, {Head: "BY", Flex: true}, {Head: "WHY", Flex: true}}}
	for i := range k.Values {
		v := &k.Values[i]
		g.Rows = append(g.Rows, []Text{{S: "  " + Safe(string(v.Scope))}, {S: value(v.Value.Value)}, {S: Rev(v.Revision)}, {S: by(&v.Value, now)},
			{S: strings.TrimPrefix(strings.TrimPrefix(quoted(v.Why), ", ")+until(&v.Value, now), "; ")}})
	}
	return g.Lines(st.Columns(wide), st)
}

func freezeLine(f *keeperapi.Freeze, now time.Time) string {
	return "frozen by " + somebody(f.Who) + " " + ago(f.At, now) + quoted(f.Why)
}
