package table

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// JobBar is how far a job is, in one line.
func JobBar(j *pushdapi.Job) string {
	tail := Safe(j.State)
	if j.State == pushdapi.JobRunning {
		tail = units.Rate(j.Rate) + ", " + units.Seconds(math.Ceil(float64(j.Users-j.Sent)/j.Rate)) + " left"
	}
	return fmt.Sprintf("%s  %s %s of %s  %s", Safe(j.ID), bar(time.Duration(j.Sent), time.Duration(j.Users), ""), units.Count(j.Sent), units.Count(j.Users), cmp.Or(Safe(j.Error), tail))
}

// Job tells what has become of one so far.
func Job(j *pushdapi.Job) []string {
	lines := []string{fmt.Sprintf("%s is %s: %s of %s, %s", Safe(j.ID), Safe(j.State), units.Count(j.Sent), units.Plural(int64(j.Users), "user"), Result(&j.Result))}
	if j.Skipped > 0 {
		lines = append(lines, units.Plural(int64(j.Skipped), "member")+" of the group skipped: outside the token's scope")
	}
	return lines
}

// Jobs lists them.
func Jobs(all []pushdapi.Job, now time.Time, wide bool, st Style) []string {
	if len(all) == 0 {
		return []string{"no jobs; start a job with pushctl broadcast --rate 5000/s DATA"}
	}
	g := Grid{Columns: []Column{{Head: "JOB"}, {Head: "STATE"}, {Head: "SENT", Right: true}, {Head: "USERS", Right: true}, {Head: "RATE", Right: true}, {Head: "AGE", Right: true}, {Head: "NODE"}}}
	var trouble []string
	for _, j := range all {
		g.Rows = append(g.Rows, []Text{{S: Safe(j.ID)}, {S: Safe(j.State)}, {S: units.Count(j.Sent)}, {S: units.Count(j.Users)}, {S: units.Rate(j.Rate)},
			{S: units.Seconds(round(now.Sub(j.Created).Seconds()))}, {S: or(j.Node)}})
		if j.Error != "" {
			trouble = append(trouble, Safe(j.ID+": "+j.Error))
		}
	}
	return append(g.Lines(st.Columns(wide), st), trouble...)
}
