package table

import (
	"fmt"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// evidenceAt is the column in which evidence begins.
const evidenceAt = 18

// Why is the screen of a verdict: the sentence, who may be to blame with what
// speaks for it, what is not known, and what to try. Wide has all evidence of
// all candidates.
func Why(w *pushdapi.Watched, v *why.Verdict, wide bool, st Style) []string {
	return Verdict(whyTitle(w), v, wide, st)
}

// Verdict is the screen of Why under any title.
func Verdict(title string, v *why.Verdict, wide bool, st Style) []string {
	lines := Wrap(title, "  ", Columns)
	lines[0] = st.Apply(Strong, lines[0])
	mark := Strong
	if v.Kind == why.Healthy {
		mark = Good
	}
	lines = append(lines, "")
	for _, l := range Wrap(Safe(v.Sentence), "", Columns) {
		lines = append(lines, st.Apply(mark, l))
	}
	lines = append(lines, "")
	for i := range v.Candidates {
		lines = append(lines, whyCandidate(&v.Candidates[i], wide, st)...)
	}
	for _, m := range v.Missing {
		text := "diagnosed without " + m.What + ": " + m.Why
		lines = append(lines, Wrap(Safe(text), "  ", Columns)...)
		if m.Do != "" {
			lines = append(lines, "  to enable    "+Safe(m.Do))
		}
	}
	return append(lines, hints(v.Try)...)
}

func whyTitle(w *pushdapi.Watched) string {
	if w == nil {
		return "a connection"
	}
	c := &w.Conn
	return fmt.Sprintf("%s on %s, %s from %s, conn %s, watched %s", or(Safe(c.User)), or(Safe(c.Node)), or(Safe(c.Proto)),
		or(Safe(c.Peer)), c.Conn, units.Seconds(float64(int64(w.OverSeconds*10+0.5))/10))
}

// whyCandidate is "client     strong  evidence", and further evidence below.
func whyCandidate(c *why.Candidate, wide bool, st Style) []string {
	strength := c.Strength
	if strength == "none" {
		strength = units.Dash
	}
	head := Pad(string(c.Kind), 11, false) + Pad(strength, evidenceAt-11, false)
	m := Faint
	if c.Score >= why.ScoreLikely {
		m = Strong
	}
	show := c.Evidence
	if c.Score < why.ScoreWeak && !wide {
		show = show[:min(1, len(show))] // what clears it
	}
	var lines []string
	for _, e := range show {
		for _, l := range Wrap(Safe(e), "  ", Columns-evidenceAt) {
			lines = append(lines, strings.Repeat(" ", evidenceAt)+l)
		}
	}
	if lines == nil {
		return []string{st.Apply(m, strings.TrimRight(head, " "))}
	}
	lines[0] = st.Apply(m, head) + lines[0][evidenceAt:]
	return lines
}
