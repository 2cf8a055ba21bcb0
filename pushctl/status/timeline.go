package status

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// aroundSpan is how much --around shows on each side.
const aroundSpan = 5 * time.Minute

// Timeline lists the changes in a fleet in time order.
func Timeline(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "timeline", Category: "everyday", Usage: "list changes in the fleet, with their time and author",
		UsageText: "pushctl timeline [--since TIME] [--until TIME | --around TIME] [--kind KIND,…]",
		Description: `This command merges the event histories of all nodes and keepers with the audit log. The events include starts, stops, upgrades and drains of nodes, and changes to runtime settings (knobs), tokens and certificates. They also include leader elections, outages of links between nodes, and partition moves. Times are converted to this machine's clock.

TIME is either a duration, such as 2h, or a point in time, such as ` + app.WhenForms + `. KIND is one of the following: ` + app.List(timeline.Kinds(), "or") + `.

The exit code is 3 if some histories could not be read, and 1 if no history could be read.

  pushctl timeline
  pushctl timeline --around 14:03
  pushctl timeline --since 7d --kind upgrade,drain
  pushctl timeline --about gw-3 -o json`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "since", Usage: "begin at `TIME`", Value: "24h"},
			&cli.StringFlag{Name: "until", Usage: "end at `TIME`", Value: "now"},
			&cli.StringFlag{Name: "around", Usage: "show the 5 minutes before and after `TIME`"},
			&cli.StringFlag{Name: "kind", Usage: "show only events of the given kinds (`KIND,…`)"},
			&cli.StringFlag{Name: "about", Usage: "show only events that the node or keeper `NAME` reports, or that mention it"},
			&cli.StringFlag{Name: "by", Usage: "show only events caused by the token or user `NAME`"},
			&cli.IntFlag{Name: "n", Usage: "show the latest `N` events; 0 shows all events", Value: 100},
		},
		Action: e.On(0, 0, showTimeline),
	}
}

func showTimeline(o *app.Options, c *cli.Context) error {
	f, err := parseFilter(c, o.Now())
	if err != nil {
		return err
	}
	survey, err := o.Survey()
	if err != nil {
		return err
	}
	defer survey.Close()
	view, err := survey.Look(c.Context)
	if err != nil {
		return err
	}
	h := readHistories(c.Context, o, survey, view, f.since)
	r := &timeline.Report{At: o.Now(), Since: f.since, Until: f.until, Sources: []timeline.Reach{}, Unseen: h.unseen()}
	r.Events = slices.DeleteFunc(timeline.Merge(h.sources), func(e timeline.Entry) bool { return !f.matches(&e) })
	if r.Until.IsZero() {
		r.Until = r.At
	}
	if f.limit > 0 {
		r.Omitted = max(0, len(r.Events)-f.limit)
		r.Events = r.Events[r.Omitted:]
	}
	for i := range h.sources {
		r.Sources = append(r.Sources, h.sources[i].Reach())
	}
	out := app.One(r, func() []string { return table.Timeline(r, o.Wide(), o.Style) })
	out.Rows = app.Anys(r.Events)
	switch err := o.Print(out); {
	case err != nil || len(r.Unseen) == 0:
		return err
	case !o.ForPeople() && o.Format != "json": // rows have no place for it
		err = errors.New("not checked: " + table.Safe(strings.Join(r.Unseen, "; ")))
		if len(r.Sources) > 0 {
			return app.Partial(err)
		}
		return err
	case len(r.Sources) > 0:
		return app.Told(app.Partial(errors.New("some histories could not be read")))
	}
	return app.Told(errors.New("no history could be read"))
}

// filter selects events.
type filter struct {
	since, until time.Time // until is zero for no end
	kinds        []string
	about, by    string
	limit        int
}

func parseFilter(c *cli.Context, now time.Time) (f filter, err error) {
	f = filter{kinds: app.SplitList(c.String("kind")), about: c.String("about"), by: c.String("by"), limit: c.Int("n")}
	for _, kind := range f.kinds {
		if !slices.Contains(timeline.Kinds(), kind) {
			return f, app.Usagef("--kind: unknown kind %q; use %s", kind, app.List(timeline.Kinds(), "or"))
		}
	}
	if f.limit < 0 {
		return f, app.Usagef("-n %d: expected a positive number, or 0 for all events", f.limit)
	}
	moment := func(flag string) (time.Time, error) {
		if d, err := quantity.Duration(c.String(flag)); err == nil && d >= 0 {
			return now.Add(-d), nil
		}
		return app.ParseWhen(c.String(flag), now)
	}
	if c.IsSet("around") {
		if c.IsSet("since") || c.IsSet("until") {
			return f, app.Usagef("--around cannot be combined with --since or --until: remove one of them")
		}
		at, err := moment("around")
		f.since, f.until = at.Add(-aroundSpan), at.Add(aroundSpan)
		return f, err
	}
	if f.since, err = moment("since"); err != nil || c.String("until") == "now" {
		return f, err
	}
	if f.until, err = moment("until"); err == nil && !f.since.Before(f.until) {
		err = app.Usagef("--since %s is not before --until %s", c.String("since"), c.String("until"))
	}
	return f, err
}

func (f *filter) matches(e *timeline.Entry) bool {
	return !e.At.Before(f.since) && (f.until.IsZero() || !e.At.After(f.until)) &&
		(len(f.kinds) == 0 || slices.Contains(f.kinds, e.Kind)) &&
		(f.about == "" || slices.Contains(e.Sources, f.about) || mentions(e.Text+" "+e.Detail, f.about)) &&
		(f.by == "" || e.By == f.by || mentions(e.By, f.by))
}

// mentions reports whether name is a whole word of text, so that gw-1 does not match gw-10.
func mentions(text, name string) bool {
	return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,;:=()@", r) }), name)
}
