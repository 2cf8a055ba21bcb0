package table

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// statusLabel is the width of the labels under an entry, such as "likely cause".
const statusLabel = 16

// statusEntries returns one block of lines for each application that is not served, and then one for each problem
// that nothing else explains.
func statusEntries(r *health.Report, wide bool, st Style) (entries [][]string) {
	shown := map[string]bool{}
	for i := range r.Impacts {
		entry := &r.Impacts[i]
		entries = append(entries, statusImpact(r, entry, !shown[entry.CauseCode], wide, st))
		shown[entry.CauseCode] = true
	}
	for i := range r.Problems {
		if f := &r.Problems[i]; !f.Effect && f.CausedBy == "" && !shown[f.Code] {
			entries = append(entries, statusProblem(f, r.At, wide, st, consequences(r, f.Code, wide), changeLines(f.Changes, r.At)))
		}
	}
	return entries
}

func statusImpact(r *health.Report, entry *health.Impact, withConsequences, wide bool, st Style) []string {
	title := Safe(cmp.Or(entry.App, "users")) + "  " + sinceText(entry.Since, r.At)
	lines := []string{st.Apply(stateMark(entry.Severity), Pad(strings.ToUpper(Safe(entry.Severity)), statusSeverity, false)) + title}
	indent := strings.Repeat(" ", statusSeverity)
	effects := slices.SortedStableFunc(slices.Values(entry.Effects), func(a, b pushdapi.Incident) int { return cmp.Compare(b.Users, a.Users) })
	effects = slices.CompactFunc(effects, func(a, b pushdapi.Incident) bool { return a.Message == b.Message && slices.Equal(a.Nodes, b.Nodes) })
	for _, effect := range effects {
		if strings.HasPrefix(effect.Cohort, "node ") { // the comparison names it
			effect.Nodes = nil
		}
		lines = append(lines, Block(Safe(effect.Message+onNodes(effect.Nodes, r.Nodes)), indent)...)
	}
	for _, effect := range effects { // where the victims are narrows the search more than a general cause
		if effect.Compared == "" && effect.Common != "" {
			lines = append(lines, labelled("in common", Safe(effect.Common))...)
			break
		}
	}
	for _, effect := range effects {
		lines = append(lines, labelled("compared", Safe(effect.Compared))...)
	}
	lines = append(lines, labelled("likely cause", Safe(entry.Cause))...)
	var also []string
	for _, effect := range entry.Effects {
		if effect.Evidence != entry.Cause && !slices.Contains(also, Safe(effect.Evidence)) && (wide || len(also) < 2) {
			also = append(also, Safe(effect.Evidence))
		}
	}
	if entry.CauseCode != "" && withConsequences {
		also = append(also, consequences(r, entry.CauseCode, wide)...)
	}
	lines = slices.Concat(lines, labelled("also", also...), labelled("changed", changeLines(entry.Changes, r.At)...))
	return append(lines, labelled("next", Safe(entry.Next), "if this is intended: "+strings.TrimSpace("pushctl status ack "+Safe(entry.App)))...)
}

// onNodes names the nodes of an effect that not all nodes have.
func onNodes(nodes []string, all int) string {
	if len(nodes) == 0 || len(nodes) >= all {
		return ""
	}
	return " (on " + health.Names(nodes) + ")"
}

// consequences describes the problems that follow from another.
func consequences(r *health.Report, code string, wide bool) (texts []string) {
	for _, f := range r.Problems {
		switch {
		case f.CausedBy != code:
		case wide:
			texts = append(texts, Safe(strings.TrimSpace(f.Component+" "+strings.Join(f.Where, ", ")))+": "+Safe(f.Message))
		default:
			texts = append(texts, Safe(strings.TrimSpace(f.Component+" "+health.Names(f.Where)))+": "+Safe(f.Message))
		}
	}
	return texts
}

func changeLines(changes []timeline.Entry, now time.Time) (texts []string) {
	for _, e := range changes {
		texts = append(texts, clock(e.At, now)+" "+Safe(e.Sources[0])+": "+Safe(e.String()))
	}
	return texts
}

// labelled puts a label before the first of some texts, and aligns them all behind it.
func labelled(label string, texts ...string) (lines []string) {
	for _, text := range texts {
		if text != "" {
			lines = append(lines, hang("  "+label, text, statusLabel)...)
			label = ""
		}
	}
	return lines
}

func sinceText(since, now time.Time) string {
	return fmt.Sprintf("since %s (%s)", clock(since, now), units.Seconds(max(1, round(now.Sub(since).Seconds()))))
}

// statusNotices renders the changes without evidence of harm.
func statusNotices(r *health.Report) (lines []string) {
	for _, n := range r.Notices {
		text := orNone(n.App != "", n.App+": ") + n.Message
		if !n.Since.IsZero() {
			text += " " + sinceText(n.Since, r.At)
		}
		lines = append(lines, hang("notice", Safe(text+orNone(n.Evidence != "", ": "+n.Evidence)+orNone(n.Next != "", "; if that is unexpected, run "+n.Next)), statusSeverity)...)
	}
	return lines
}

// statusAcknowledged renders the incidents that last although an operator has acknowledged them.
func statusAcknowledged(r *health.Report) (lines []string) {
	for _, i := range r.Acknowledged {
		details := []string{cmp.Or(i.Ack.By, "an operator"), clock(i.Ack.At, r.At)}
		if i.Ack.Reason != "" {
			details = append(details, strconv.Quote(i.Ack.Reason))
		}
		lines = append(lines, acknowledgedLines(&i, strings.Join(details, ", "))...)
	}
	return lines
}

func acknowledgedLines(i *pushdapi.Incident, details string) []string {
	const label = "acknowledged"
	return hang(label, Safe(fmt.Sprintf("%s%s (%s)", orNone(i.App != "", i.App+": "), i.Message, details)), len(label)+2)
}

// Acknowledged renders the result of pushctl status ack.
func Acknowledged(incidents []pushdapi.Incident) (lines []string) {
	for _, i := range incidents {
		lines = append(lines, acknowledgedLines(&i, i.Code)...)
	}
	return append(lines, "An acknowledged incident stays listed while it lasts, and returns if it grows.")
}
