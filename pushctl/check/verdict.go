package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// finish prints the report, or for people the given lines and the verdict, and returns the outcome.
func (r report) finish(o *app.Options, lines []string) error {
	view := app.One(r, func() []string { return slices.Concat(lines, []string{""}, r.verdict()) })
	return cmp.Or(o.Print(view), r.outcome())
}

// verdict says how many tests have the worst state, where, and what to do about the first of them.
func (r report) verdict() []string {
	var where []string
	var first result
	all, worst := 0, 0
	for _, a := range r.Addresses {
		all += len(a.Tests)
		if states[a.rank()] == r.State {
			where = append(where, cmp.Or(a.Node, a.URL))
		}
		for _, test := range a.Tests {
			if test.State != r.State {
				continue
			}
			worst++
			if worst == 1 {
				first = test
			}
		}
	}
	tests, at, cause := units.Plural(all, "test"), health.Names(where), cmp.Or(first.Advice, first.Detail)
	var text string
	switch r.State {
	case stateFailed:
		text = fmt.Sprintf("Verdict: failed. %d of %s failed, at %s. %s", worst, tests, at, cause)
	case stateUnsure:
		text = fmt.Sprintf("Verdict: unsure. %d of %s had no clear result, at %s. %s", worst, tests, at, cause)
	default:
		text = fmt.Sprintf("Verdict: ok. Clients receive messages at %s; %s passed.", at, tests)
		if !slices.ContainsFunc(r.Addresses, func(a address) bool { return a.Node == "" }) {
			text += " To test the public address too, run pushctl check URL."
		}
	}
	return table.Wrap(table.Safe(text), "  ", table.Columns)
}
