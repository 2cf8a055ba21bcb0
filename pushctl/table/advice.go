package table

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// soon is how far ahead, in seconds, a limit that will be hit is worth a line.
const soon = 300

// Advice says what to do next, the most urgent first, or nothing when all is
// well. drain is top by drain of the same nodes; it may be nil.
func Advice(s *pushdapi.Stats, drain []TopRow) []string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, p := range s.Problems {
		lines = append(lines, ProblemAdvice(&p))
	}
	if n, at := willCap(drain); n > 0 {
		will, first := "will reach its queue limit in ", ""
		if n > 1 {
			will, first = "will reach their queue limit", ", the first in "
		}
		add("%s %s%s%s: pushctl top --by drain", units.Plural(int64(n), "connection"), will, first, units.Seconds(round(at)))
	}
	if n := s.Queued.OverHard; n > 0 {
		is := "is at its queue limit"
		if n > 1 {
			is = "are at their queue limit"
		}
		add("%s %s: pushctl top --by queued", units.Plural(n, "connection"), is)
	}
	if n := s.Queued.Late; n > 0 && len(lines) == 0 {
		add("%s behind, by up to %s: pushctl top", map[bool]string{true: "1 client is", false: units.Count(n) + " clients are"}[n == 1], units.Seconds(round(max(s.Queued.OldestSeconds, s.Queued.LateSeconds))))
	}
	if len(lines) == 0 && s.Dropped.S10 >= 0.05 {
		lines = append(lines, ProblemAdvice(&pushdapi.Problem{Message: "messages are being dropped at " + units.Rate(s.Dropped.S10), Next: health.DropsCommand(s.DroppedBy)}))
	}
	if c := &s.Connections; c.Total < c.Max && c.Total*10 > c.Max*9 {
		add("%s of %s connections are open: pushctl knob list conns", units.Count(c.Total), units.Count(c.Max))
	}
	return lines[:min(2, len(lines))]
}

// ProblemAdvice is a problem's message, followed by its next command.
func ProblemAdvice(p *pushdapi.Problem) string {
	return Safe(p.Message) + orNone(p.Next != "" && p.Next != "pushctl stats", ": "+Safe(p.Next))
}

// willCap counts the growing queues that hit their limit soon, and the time to
// the first.
func willCap(rows []TopRow) (n int, at float64) {
	for _, r := range rows {
		if d := r.Drain; d.State == "growing" && d.CapSeconds > 0 && d.CapSeconds <= soon {
			if n++; n == 1 || d.CapSeconds < at {
				at = d.CapSeconds
			}
		}
	}
	return n, at
}

// round leaves an estimate the precision it has: whole seconds above one.
func round(s float64) float64 {
	if s < 1 {
		return s
	}
	return float64(int64(s + 0.5))
}
