package rec

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func recFindCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "find", Usage: "find the times when a condition was true",
		UsageText: "pushctl rec find EXPR [--from TIME] [--to TIME] [-n N] [--file DIR]",
		Description: `EXPR is a condition with the same syntax as in "pushctl top --where". It compares fields with quantities such as 5/s, 250ms, 5%, 64KiB or 1e5. You can combine comparisons with the operators "and", "or" and "not" (also written as "&&", "||" and "!"). Counters are compared as rates per second. A comparison with a missing value is false.

  pushctl rec find 'queued > 1e5'
  pushctl rec find 'go.sched_p99 > 20ms && cpu.steal > 10%' --from -7d
  pushctl rec find 'tcp.listen_drops > 0' --file /var/lib/pushd/recorder`,
		Flags: append([]cli.Flag{&cli.IntFlag{Name: "n", Usage: "show at most `N` periods per node", Value: 50}},
			slices.DeleteFunc(spanFlags("-24h"), func(f cli.Flag) bool { return f.Names()[0] == "fields" })...),
		BashComplete: app.FirstWord(recFieldsInReach),
		Action:       onMemories(e, 1, -1, recFind),
	}
}

func recFind(o *app.Options, c *cli.Context, ms []memory) error {
	s, err := span(o, c, nil)
	if err != nil {
		return err
	}
	if c.Int("n") < 1 {
		return app.Usagef("-n %d: expected at least 1", c.Int("n"))
	}
	expr := strings.Join(c.Args().Slice(), " ")
	if s.fields, err = findNames(c.Context, expr, ms); err != nil {
		return err
	}
	r := app.Ask(c.Context, ms, func(ctx context.Context, m memory) (*found, error) { return findIn(ctx, m, &s, expr, c.Int("n")) })
	if len(r.Vals) == 0 {
		return unread(r)
	}
	var rows []table.RecFound
	cut := false
	for _, f := range r.Vals {
		rows, cut = append(rows, f.rows...), cut || f.cut
	}
	slices.SortStableFunc(rows, func(a, b table.RecFound) int { return cmp.Compare(a.From, b.From) })
	v := app.Rows(rows, func() []string {
		return append(table.RecFind(expr, rows, cut, o.Wide(), o.Style), shorter(r.Vals, s.from)...)
	})
	return errors.Join(o.Print(v), unread(r))
}

// findNames are the fields of a condition, checked against those that there
// are.
func findNames(ctx context.Context, expr string, ms []memory) ([]string, error) {
	f, err := record.NewFinder(expr, 1)
	if err != nil {
		return nil, badCondition(err)
	}
	known := allFields(ctx, ms)
	if len(known) == 0 {
		return f.Names(), nil
	}
	if err := f.Check(known); err != nil {
		return nil, badCondition(err)
	}
	return f.Names(), nil
}

func badCondition(err error) error {
	if g, ok := errors.AsType[*guard.Error](err); ok {
		return app.Usagef("rec find, column %d: %s", g.Column, g.Message)
	}
	return app.Usagef("rec find: %w", err)
}

// found is what one memory has.
type found struct {
	rows  []table.RecFound
	cut   bool
	node  string
	first int64 // ms since 1970 of the first record of the span
}

func findIn(ctx context.Context, m memory, s *recSpan, expr string, most int) (*found, error) {
	f, err := record.NewFinder(expr, most)
	if err != nil {
		return nil, badCondition(err)
	}
	q, err := s.query(ctx, m)
	if err != nil {
		return nil, err
	}
	var g record.View
	var field record.Field
	node, records, first := "", 0, int64(0)
	err = m.scan(ctx, q, func(it record.Item) error {
		if it.Record == nil {
			return nil
		}
		g.Add(it.Schema, it.Record)
		if it.Record.At < q.From {
			return nil
		}
		if records++; records == 1 {
			first = it.Record.At
		}
		node, field = it.Schema.Node, it.Schema.Fields[0]
		f.Add(&g)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if records == 0 {
		return nil, nothingThen(ctx, m, s.from, s.to)
	}
	out := &found{cut: f.Cut, node: node, first: first}
	for _, stretch := range f.Found() {
		out.rows = append(out.rows, table.RecFound{Node: node, Field: field, Stretch: stretch})
	}
	return out, nil
}

// beginSlack is how much later than asked records may begin without a word.
const beginSlack = time.Minute

// shorter says that records do not reach back as far as was asked: "never" is
// then not since when it seems.
func shorter(all []*found, from time.Time) (lines []string) {
	for _, f := range all {
		if first := time.UnixMilli(f.first); first.Sub(from) > beginSlack {
			lines = append(lines, "records of "+table.Safe(f.node)+" begin at "+first.Local().Format(time.DateTime))
		}
	}
	return lines
}
