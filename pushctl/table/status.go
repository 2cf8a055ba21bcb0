package table

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Widths of the status screen, and how many problems it shows unless it is wide.
const (
	statusSeverity  = 10
	statusComponent = 14
	statusProblems  = 10
)

// Status renders the verdict on a fleet: the harm to users, other problems, what could not be seen, and a line per component.
func Status(r *health.Report, wide bool, st Style) []string {
	left := fmt.Sprintf("%s  %s  %s messages/s", units.Plural(r.Nodes, "node"), units.Plural(r.Connections, "connection"), units.Count(int64(r.Published+0.5)))
	verdict, mark, entries := "healthy", stateMark(r.State), statusEntries(r, wide, st)
	if len(entries) > 0 {
		verdict = units.Plural(len(entries), "problem")
	} else if r.State == health.StateUnknown {
		verdict = "incomplete view"
	} else if len(r.Acknowledged) > 0 {
		verdict = units.Plural(len(r.Acknowledged), "acknowledged incident")
	} else if manyUnserved(r.Service) { // an incident opens only once that has lasted
		verdict, mark = "users unserved, no incident yet", Warn
	} else if share := deliveredShare(r); share < deliveredMin {
		verdict, mark = fmt.Sprintf("%.0f %% delivered, no incident", 100*share), Warn
	} else if s := r.Service; s != nil && s.Users > 0 && s.Reporting == 0 { // no client would report a failure
		verdict = "nodes' view only: healthy"
	}
	head := Sides(left, verdict)
	lines := []string{st.Apply(Strong, left) + head[len(left):len(head)-len(verdict)] + st.Apply(mark, verdict), ""}
	for i, entry := range entries {
		if i == statusProblems && !wide {
			lines = append(lines, fmt.Sprintf("and %d more: pushctl status -o wide", len(entries)-i))
			break
		}
		lines = append(lines, entry...)
	}
	for _, text := range r.Unseen {
		block := hang("NOT SEEN", Safe(text), statusSeverity)
		lines = append(append(lines, st.Apply(Warn, block[0][:statusSeverity])+block[0][statusSeverity:]), block[1:]...)
	}
	lines = slices.Concat(lines, statusAcknowledged(r), statusNotices(r))
	for _, text := range r.Risks {
		lines = append(lines, hang("risk", Safe(text), statusSeverity)...)
	}
	if len(r.Problems)+len(r.Unseen)+len(r.Acknowledged)+len(r.Notices)+len(r.Risks) > 0 {
		lines = append(lines, "")
	}
	lines = append(lines, statusUsers(r)...)
	lines = append(lines, statusActivity(r.Activity)...)
	lines = append(lines, statusRates(withTimely(r), wide)...)
	for _, c := range r.Components {
		word := cmp.Or(map[string]string{health.StateOK: "ok", health.StateUnknown: "??"}[c.State], "!!")
		block := hang("    "+c.Name, Safe(c.Summary), 4+statusComponent)
		lines = append(append(lines, st.Apply(stateMark(c.State), word)+block[0][len(word):]), block[1:]...)
	}
	if r.Survives != "" {
		lines = append(lines, hang("    survives", Safe(r.Survives), 4+statusComponent)...)
	}
	if wide {
		lines = append(lines, statusDifferences(r.Differences, st)...)
	}
	return lines
}

// statusUsers shows how the users fare, if there are any.
func statusUsers(r *health.Report) []string {
	s := r.Service
	if s == nil || s.Users+r.LockedOut == 0 {
		return nil
	}
	share := func(n int64) string { return units.Percent(100 * float64(n) / float64(max(1, s.Users))) }
	usual := orNone(r.UsualSilent >= 0.001, ", usually "+units.Percent(100*r.UsualSilent))
	served, unserved := units.Count(s.Served())+" served", units.Count(s.Unserved)+" unserved"+orNone(s.Unserved > 0, " ("+share(s.Unserved)+")")
	if hasUncountedHarm(r) {
		served = units.Count(s.Users) + " connected" + orNone(r.UsualUsers > s.Users, " (usually "+units.Count(r.UsualUsers)+")")
		unserved = cmp.Or(orNone(s.Unserved > 0, "at least "+unserved), "an unknown number unserved")
	}
	text := fmt.Sprintf("%s, %s, %s silent%s", served, unserved, units.Count(s.Silent), orNone(s.Silent > 0, " ("+share(s.Silent)+usual+")"))
	text += orNone(r.LockedOut > 0, "; "+units.Count(r.LockedOut)+" locked out (see pushctl closed)")
	text += orNone(s.Reporting > 0 && s.Reporting < s.Users, "; the clients of "+share(s.Reporting)+" report their failures")
	lines := hang("users", text, statusSeverity)
	if s.Users > 0 {
		lines = append(lines, hang("handled", statusHandled(s), statusSeverity)...)
	}
	return append(lines, "")
}

// hasUncountedHarm reports whether users may be unserved without being in Report.Service: a part of the fleet is not
// seen, or an incident counts messages instead of users.
func hasUncountedHarm(r *health.Report) bool {
	countsMessages := func(i pushdapi.Incident) bool { return i.Users == 0 || i.Code == "publishes_refused" }
	return len(r.Unseen) > 0 ||
		slices.ContainsFunc(r.Components, func(c health.Component) bool { return c.Name == health.Nodes && c.State == pushdapi.SeverityCritical }) ||
		slices.ContainsFunc(r.Impacts, func(i health.Impact) bool { return slices.ContainsFunc(i.Effects, countsMessages) })
}

func statusHandled(s *pushdapi.Service) string {
	switch {
	case s.Handled.S100 > 0:
		return fmt.Sprintf("%s, %s and %s after the publish, over 1, 10 and 100 s, without delays beyond a proxy; receipts cover %s of the messages",
			rttCell(s.Handled.S1), rttCell(s.Handled.S10), rttCell(s.Handled.S100), receiptedShare(s))
	case s.Measured > 0:
		return "not measured yet: no recent receipt"
	}
	return "not measured: no client sends receipts, so a message counts once it is written"
}

// statusActivity shows the traffic now and earlier, without a verdict.
func statusActivity(all []pushdapi.Activity) []string {
	if len(all) < 2 || all[0].At.Sub(all[1].At) < time.Minute || all[0].Users+all[1].Users == 0 {
		return nil
	}
	const layout = "    %-*s %9s %12s"
	now, then := all[0], all[1]
	row := func(label, a, b string) string { return fmt.Sprintf(layout, statusComponent, label, a, b) }
	return []string{
		row("traffic", "now", fmt.Sprintf("%d min ago", now.At.Sub(then.At)/time.Minute)),
		row("users", units.Count(now.Users), units.Count(then.Users)),
		row("logins", units.Rate(now.Logins), units.Rate(then.Logins)),
		row("deliveries", units.Rate(now.Deliveries), units.Rate(then.Deliveries)),
		"",
	}
}

// deliveredMin is the success rate of deliveries below which the headline does not call a fleet healthy.
const deliveredMin = 0.9

// deliveredShare returns the lowest share in the row of all deliveries.
func deliveredShare(r *health.Report) float64 {
	lowest := 1.0
	for _, rate := range r.SuccessRates {
		for _, seconds := range []int{1, 10, 100} {
			if share, ok := rate.Share(seconds); ok && rate.Request == pushdapi.RequestDeliver && rate.App == "" {
				lowest = min(lowest, share)
			}
		}
	}
	return lowest
}

func manyUnserved(s *pushdapi.Service) bool {
	const usersMin = 5
	return s != nil && s.Unserved >= usersMin && 2*s.Unserved >= s.Users
}

// withTimely adds the share of the owed messages that arrived in time to the success rates, after that of deliveries.
func withTimely(r *health.Report) []health.SuccessRate {
	at := slices.IndexFunc(r.SuccessRates, func(rate health.SuccessRate) bool { return rate.Request == pushdapi.RequestDeliver && rate.App == "" })
	s := r.Service
	if s == nil || at < 0 {
		return r.SuccessRates
	}
	untimely := func(seconds int) float64 { return max(0, s.Owed.Of(seconds)-s.Timely.Of(seconds)) }
	timely := health.SuccessRate{Request: "within 1 s", Rate: s.Owed, RefusedRate: pushdapi.Windows{S1: untimely(1), S10: untimely(10), S100: untimely(100)}}
	if s.Unserved > 0 {
		timely.Reason = fmt.Sprintf("%s of %s unserved", units.Count(s.Unserved), units.Plural(s.Users, "user"))
	}
	return slices.Insert(slices.Clone(r.SuccessRates), at+1, timely)
}

// statusRatesMax limits the success rates without -o wide.
const statusRatesMax = 8

func statusRates(rates []health.SuccessRate, wide bool) (lines []string) {
	if len(rates) == 0 {
		return nil
	}
	width := statusComponent
	for _, r := range rates {
		width = max(width, len(r.Request)+1+len(r.App))
	}
	const layout = "    %-*s %7s %7s %7s %9s  %s"
	lines = []string{strings.TrimRight(fmt.Sprintf(layout, width, "succeeded", "1 s", "10 s", "100 s", "", ""), " ")}
	for i, r := range rates {
		if i == statusRatesMax && !wide {
			lines = append(lines, fmt.Sprintf("    and %d more: pushctl status -o wide", len(rates)-i))
			break
		}
		cause := r.Reason
		if r.Source != "" {
			cause += ": " + r.Source
		}
		line := fmt.Sprintf(layout, width, Safe(r.Request+" "+r.App), successShare(&r, 1), successShare(&r, 10), successShare(&r, 100), units.Rate(r.Rate.S10), Safe(cause))
		lines = append(lines, strings.TrimRight(line, " "))
	}
	return append(lines, "")
}

func successShare(r *health.SuccessRate, seconds int) string {
	share, ok := r.Share(seconds)
	switch {
	case !ok:
		return "-"
	case share > 0.99:
		return fmt.Sprintf("%g %%", math.Round(1000*share)/10)
	}
	return fmt.Sprintf("%.0f %%", 100*share)
}

func stateMark(state string) Mark {
	switch state {
	case health.StateOK:
		return Good
	case pushdapi.SeverityCritical:
		return Bad
	}
	return Warn
}

// statusProblem renders a problem with the problems that follow from it, and the changes that may have caused it.
func statusProblem(f *health.Finding, now time.Time, wide bool, st Style, also, changes []string) []string {
	title := []string{Safe(f.Component)}
	if wide && len(f.Where) > 0 {
		title = append(title, Safe(strings.Join(f.Where, ", ")))
	} else if len(f.Where) > 0 {
		title = append(title, Safe(health.Names(f.Where)))
	}
	if !f.Since.IsZero() {
		title = append(title, sinceText(f.Since, now))
	}
	indent := strings.Repeat(" ", statusSeverity)
	lines := []string{st.Apply(stateMark(f.Severity), Pad(strings.ToUpper(Safe(f.Severity)), statusSeverity, false)) + strings.Join(title, "  ")}
	lines = append(lines, Block(Safe(f.Message), indent)...)
	if f.Next != "" {
		lines = append(lines, indent+st.Apply(Strong, Safe(f.Next)))
	}
	return slices.Concat(lines, labelled("also", also...), labelled("changed", changes...))
}

func statusDifferences(all []health.Difference, st Style) []string {
	if len(all) == 0 {
		return nil
	}
	g := &Grid{Columns: []Column{{Head: "START SETTING"}, {Head: "VALUE"}, {Head: "NODES"}}}
	for _, d := range all {
		for _, value := range d.Values() {
			g.Rows = append(g.Rows, []Text{{S: Safe(d.Setting)}, {S: cmp.Or(Safe(value), "default")}, {S: Safe(health.Names(d.Nodes[value]))}})
		}
	}
	return append([]string{""}, g.Lines(0, st)...)
}
