package table

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// timelineSourceMax is the widest column of sources on a narrow screen.
const timelineSourceMax = 20

// Timeline renders the events of a fleet, the oldest first, and then the limits of the view.
func Timeline(r *timeline.Report, wide bool, st Style) (lines []string) {
	if r.Omitted > 0 {
		lines = append(lines, st.Apply(Faint, units.Plural(r.Omitted, "earlier event")+": -n 0 shows all"))
	}
	if len(r.Events) == 0 && len(r.Sources) > 0 {
		lines = append(lines, "no matching event from "+clock(r.Since, r.At)+" to "+clock(r.Until, r.At))
	}
	sources, width := make([]string, len(r.Events)), 0
	for i := range r.Events {
		all := r.Events[i].Sources
		if sources[i] = Safe(all[0]); wide {
			sources[i] = Safe(strings.Join(all, ","))
		} else if len(all) > 1 {
			sources[i] += fmt.Sprintf(" +%d", len(all)-1)
		}
		width = max(width, min(Width(sources[i]), timelineSourceMax))
	}
	day := r.At.Local().Format(time.DateOnly)
	for i := range r.Events {
		e := &r.Events[i]
		at, layout := e.At.Local(), time.TimeOnly
		if wide {
			layout = "2006-01-02 15:04:05.000"
		} else if d := at.Format(time.DateOnly); d != day {
			day, lines = d, append(lines, st.Apply(Strong, d))
		}
		head := at.Format(layout) + "  " + sources[i] + strings.Repeat(" ", max(0, width-Width(sources[i]))) + "  "
		if wide {
			lines = append(lines, head+"["+Safe(e.Kind)+"] "+Safe(e.String()))
			continue
		}
		indent := strings.Repeat(" ", len(layout)+width+4)
		for _, text := range Wrap(Safe(e.String()), "", Columns-len(indent)) {
			lines, head = append(lines, head+text), indent
		}
	}
	if len(lines) > 0 {
		lines = append(lines, "")
	}
	for _, text := range r.Unseen {
		block := hang("NOT SEEN", Safe(text), statusSeverity)
		lines = append(append(lines, st.Apply(Warn, block[0][:statusSeverity])+block[0][statusSeverity:]), block[1:]...)
	}
	for _, text := range timelineNotes(r) {
		lines = append(lines, Block(Safe(text), "")...)
	}
	return lines
}

// timelineNotes say how far back the histories reach, and which clocks were corrected.
func timelineNotes(r *timeline.Report) (notes []string) {
	var skewed []string
	var dated []timeline.Reach
	for _, s := range r.Sources {
		if s.From.Year() > 1 { // an audit log that has evicted nothing has no limit
			dated = append(dated, s)
		}
		if math.Abs(s.OffsetSeconds) >= 1 {
			direction := "ahead"
			if s.OffsetSeconds < 0 {
				direction = "behind"
			}
			skewed = append(skewed, fmt.Sprintf("%s (%s %s)", s.Name, units.Seconds(math.Abs(s.OffsetSeconds)), direction))
		}
		if s.Failing != "" {
			notes = append(notes, fmt.Sprintf("%s cannot save its history, so a restart loses the latest events: %s.", s.Name, s.Failing))
		}
	}
	if skewed != nil {
		notes = append(notes, "Times use this machine's clock, corrected for the clock offset of "+health.Names(skewed)+".")
	}
	if dated == nil {
		return notes
	}
	slices.SortStableFunc(dated, func(a, b timeline.Reach) int { return a.From.Compare(b.From) })
	first, last := dated[0], dated[len(dated)-1]
	text := "History goes back to " + clock(first.From, r.At)
	if last.From.Sub(first.From) > time.Minute {
		text += "; the history of " + last.Name + " goes back only to " + clock(last.From, r.At)
	}
	return append(notes, text+".")
}
