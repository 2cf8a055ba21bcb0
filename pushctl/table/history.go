package table

import (
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// ChangeLine is one change in a sentence: r419 maria 3m00s ago: 1024 → 256 on
// fleet, "why".
func ChangeLine(c *keeperapi.Change, now time.Time) string {
	s := Rev(c.Revision) + " " + somebody(c.Who) + " " + ago(c.At, now) + ": " + fromTo(c)
	return s + " on " + ScopeName(c.Scope) + quoted(c.Why)
}

// isBelowTemporary reports whether a change has left a temporary value in place, and replaced the one that follows it.
func isBelowTemporary(c *keeperapi.Change) bool {
	return c.Old != nil && c.New != nil && c.New.Deadline != 0 && c.New.Revision == c.Old.Revision && c.New.Deadline == c.Old.Deadline
}

func fromTo(c *keeperapi.Change) string {
	if isBelowTemporary(c) {
		return saidAt(c.Scope, text(c.Old.Lasting())) + " → " + saidAt(c.Scope, text(c.New.Lasting())) + " after the temporary " + Safe(c.New.Value)
	}
	return saidAt(c.Scope, text(c.Old)) + " → " + saidAt(c.Scope, text(c.New))
}

func text(v *keeperapi.Value) string {
	if v == nil {
		return ""
	}
	return v.Value
}

// HistoryRow is one change of one knob.
type HistoryRow struct {
	Knob string `json:"knob"`
	keeperapi.Change
}

// History renders changes, the latest first. floor is the last revision that
// is forgotten, 0 for none; several shows the knobs' names.
func History(rows []HistoryRow, floor uint64, several bool, now time.Time, wide bool, st Style) []string {
	if len(rows) == 0 {
		if several {
			return []string{"no knob has been changed"}
		}
		return []string{"the knob has not been changed" + orNone(floor > 0, " since "+Rev(floor)+"; older history was discarded")}
	}
	g := &Grid{Columns: []Column{{Head: "REV", Right: true}, {Head: "WHEN", Right: true}, {Head: "KNOB", Wide: !several}, {Head: "SCOPE", Flex: true},
		{Head: "CHANGE", Flex: true}, {Head: "WHO", Flex: true}, {Head: "WHY", Flex: true}, {Head: "FROM", Wide: true}}}
	for i := range rows {
		c := &rows[i].Change
		g.Rows = append(g.Rows, []Text{{S: Rev(c.Revision)}, {S: when(c.At.Go(), now)}, {S: Safe(rows[i].Knob)}, {S: ScopeName(c.Scope)},
			{S: what(c)}, {S: Safe(or(c.Who))}, {S: Safe(c.Why)}, {S: Safe(or(c.From))}})
	}
	lines := g.Lines(st.Columns(wide), st)
	if floor > 0 {
		lines = append(lines, "", "history up to "+Rev(floor)+" was discarded")
	}
	if strings.HasPrefix(rows[0].Knob, keeperapi.ConfigPrefix) {
		return append(lines, "", "restore an earlier version: pushctl config rollback ITEM REV")
	}
	return append(lines, "", "restore an earlier value: pushctl knob rollback REV NAME")
}

// what says how a value changed, and by what if not by a plain set.
func what(c *keeperapi.Change) string {
	s := fromTo(c)
	switch c.Kind {
	case keeperapi.KindSet, keeperapi.KindUnset:
		return s + orNone(c.New != nil && c.New.Deadline != 0 && !isBelowTemporary(c), " temporarily")
	}
	return s + " (" + KindText(c.Kind) + ")"
}

// KindText is a kind of change in words.
func KindText(k keeperapi.Kind) string {
	switch k {
	case keeperapi.KindRolloutStep:
		return "rollout step"
	case keeperapi.KindRolloutDone:
		return "rollout done"
	case keeperapi.KindRolloutAbort:
		return "rollout aborted"
	case keeperapi.KindRolloutBroke:
		return "guard failed"
	case keeperapi.KindRolloutExpire:
		return "rollout expired"
	}
	return plainKind(string(k))
}

func plainKind(s string) string {
	out := []byte(Safe(s))
	for i, b := range out {
		if b == '_' {
			out[i] = ' '
		}
	}
	return string(out)
}

// EventHead is the heading over event lines.
func EventHead(st Style) string {
	return st.Apply(Faint, Pad("TIME", 12, false)+"  "+Pad("REV", 6, false)+"  WHAT")
}

// Event is one event as a line.
func Event(e *keeperapi.Event, wide bool, st Style) string {
	line := e.At.Go().Local().Format("15:04:05.000") + "  " + Pad(Rev(e.Revision), 6, false) + "  " + eventText(e) +
		orNone(e.Who != "", ", "+Safe(e.Who)) + quoted(e.Why)
	if !wide {
		line = Cut(line, Columns)
	}
	return st.Apply(eventMark(e.Kind), line)
}

func eventMark(k keeperapi.Kind) Mark {
	switch k {
	case keeperapi.KindRolloutBroke, keeperapi.KindNodeDead, keeperapi.KindNodeNacked:
		return Bad
	case keeperapi.KindExpired, keeperapi.KindRolloutAbort, keeperapi.KindRolloutExpire, keeperapi.KindFreeze:
		return Warn
	}
	return Plain
}

func eventText(e *keeperapi.Event) string {
	who := orNone(e.Node != "", Safe(e.Node)+" ")
	switch e.Kind {
	case keeperapi.KindNodeNacked:
		return who + "refused: " + Safe(e.Value)
	case keeperapi.KindNodeHealth:
		return who + "is " + Safe(e.Value)
	case keeperapi.KindFreeze, keeperapi.KindThaw:
		return KindText(e.Kind) + " " + Safe(e.Knob)
	}
	if !e.ChangesValues() {
		return KindText(e.Kind) + orNone(e.Node != "", " "+Safe(e.Node))
	}
	switch e.Kind {
	case keeperapi.KindRolloutStep:
		return Safe(e.Knob) + " " + value(e.Value) + " on " + eventScope(e) + " (step of " + Safe(e.Rollout) + ")"
	case keeperapi.KindRolloutAbort, keeperapi.KindRolloutBroke, keeperapi.KindRolloutExpire:
		return Safe(e.Knob) + " " + value(e.Old) + " rolled back on " + eventScope(e) + " (" + KindText(e.Kind) + ")"
	}
	s := Safe(e.Knob) + " " + saidAt(e.Scope, e.Old) + " → " + saidAt(e.Scope, e.Value) + " on " + eventScope(e)
	if e.Kind != keeperapi.KindSet && e.Kind != keeperapi.KindUnset {
		s += " (" + KindText(e.Kind) + ")"
	}
	if e.Deadline != 0 {
		s += " for " + remains(e.Deadline, e.At.Go())
	}
	return s
}

// eventScope names the nodes that an event concerns.
func eventScope(e *keeperapi.Event) string {
	if len(e.Nodes) == 0 || e.All {
		return ScopeName(e.Scope)
	}
	return Fit(safes(e.Nodes), " ", 24)
}

// Audits renders who did what, the oldest first.
func Audits(as []keeperapi.Audit, now time.Time, wide bool, st Style) []string {
	if len(as) == 0 {
		return []string{"the audit log is empty"}
	}
	g := &Grid{Columns: []Column{{Head: "REV", Right: true}, {Head: "WHEN", Right: true}, {Head: "WHO", Flex: true}, {Head: "WHAT", Flex: true}, {Head: "WHY", Flex: true}, {Head: "FROM", Wide: true}}}
	for _, a := range as {
		g.Rows = append(g.Rows, []Text{{S: Rev(a.Revision)}, {S: when(a.At.Go(), now)}, {S: Safe(or(a.Who))}, {S: Safe(a.What)}, {S: Safe(a.Why)}, {S: Safe(or(a.From))}})
	}
	return g.Lines(st.Columns(wide), st)
}

// Tokens renders who may come in.
func Tokens(ts []keeperapi.Token, now time.Time, wide bool, st Style) []string {
	if len(ts) == 0 {
		return []string{"no tokens exist: the keepers are accessible only through their local sockets", "create a token: pushctl keeper tokens add NAME --role operate"}
	}
	g := &Grid{Columns: []Column{{Head: "TOKEN", Key: true}, {Head: "ROLE"}, {Head: "ONLY", Flex: true}, {Head: "EXPIRES", Right: true},
		{Head: "USED", Right: true}, {Head: "FROM", Flex: true}, {Head: "CREATED BY", Flex: true, Wide: true}, {Head: "CREATED", Right: true, Wide: true}}}
	for i := range ts {
		t := &ts[i]
		expires, mark := "never", Plain
		if t.Expires != 0 {
			if expires = "in " + remains(t.Expires, now); t.Expires.Go().Before(now) {
				expires, mark = "expired", Bad
			}
		}
		used, from := "never", or("")
		if t.Used != nil {
			used, from = ago(t.Used.At, now), t.Used.From
		}
		g.Rows = append(g.Rows, []Text{{S: Safe(t.Name)}, {S: string(t.Role)}, {S: Safe(or(strings.TrimPrefix(narrowed(&t.Rights)+lateAfter(&t.Rights), ", ")))}, {expires, mark},
			{S: used}, {S: Safe(from)}, {S: Safe(or(t.Who))}, {S: ago(t.At, now)}})
	}
	return g.Lines(st.Columns(wide), st)
}

// narrowed says what a token of role publish is good for only.
func narrowed(r *keeperapi.Rights) string {
	var parts []string
	for _, list := range [][]string{r.Only, r.Users, r.Groups} {
		if len(list) > 0 {
			parts = append(parts, strings.Join(list, ","))
		}
	}
	return strings.Join(parts, " ")
}

// lateAfter continues a description of a token that says how old its events may be.
func lateAfter(r *keeperapi.Rights) string {
	return orNone(r.EventAgeMS != 0, ", events are late after "+Span(r.EventAge()))
}

// Limits renders what keepers remember at most.
func Limits(l *keeperapi.Limits) []string {
	line := func(name string, n int, help string) string {
		return fmt.Sprintf("%-13s %9s  %s", name, units.Count(n), help)
	}
	return []string{
		line("history_max", l.History, "changes kept per knob"), line("audit_max", l.Audit, "entries in the audit log"),
		line("ids_max", l.IDs, "responses kept to deduplicate retried requests"), line("events_max", l.Events, "events kept for watchers that resume"),
		line("rollouts_max", l.Rollouts, "finished rollouts kept"), line("nodes_max", l.Nodes, "nodes"),
		line("values_max", l.Values, "values across all scopes"), line("tokens_max", l.Tokens, "tokens"),
		fmt.Sprintf("%-13s %9s  %s", "forget", Span(time.Duration(l.ForgetMS)*time.Millisecond), "time until a dead node is removed from the list"),
		"", "change a limit: pushctl keeper limits set history_max 200"}
}
