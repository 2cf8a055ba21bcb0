package rec

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// nothing is n values that are not there.
func nothing(n int) []float64 { return slices.Repeat([]float64{math.NaN()}, n) }

// recDefaults are the fields shown when none are named: what tells most about
// a node, first what it does, then what it waits for, then what it takes.
func recDefaults() []string {
	return []string{"published", "delivered", "received", "drops", "queued", "queued.conns", "oldest", "wait.p99", "write_stalls", "conns", "accepts", "closed",
		"cpu.user", "cpu.system", "cpu.softirq", "cpu.runnable", "stall.cpu", "process.user", "process.system",
		"go.sched_p99", "go.gc_cpu", "go.gc_pause_max", "go.heap", "process.rss", "mem.available",
		"net.rx_bytes", "net.tx_bytes", "tcp.retransmits", "tcp.listen_drops", "disk.busy", "loops.silent", "knobs.revision", "knobs.fleet_revision"}
}

// recShort are those of a screen that shows each over time.
func recShort() []string {
	return []string{"published", "delivered", "drops", "queued", "oldest", "wait.p99", "conns", "cpu.user", "cpu.system", "cpu.softirq", "process.user", "process.system", "go.sched_p99", "go.gc_cpu", "process.rss"}
}

// spanFlags say which records.
func spanFlags(from string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "from", Usage: "begin at `TIME`, such as " + app.WhenForms, Value: from},
		&cli.StringFlag{Name: "to", Usage: "end at `TIME`", Value: "now"},
		&cli.StringFlag{Name: "fields", Usage: "show only the given fields (`NAME,…`), or \"all\" for every field; \"pushctl rec fields\" lists the names"},
		app.ChoiceFlag("every", "use the resolution `SPAN`, which is 1s, 10s, or 100ms (recorded only around slowdowns); the default is the finest resolution that covers the range", "", []string{"100ms", "1s", "10s", "burst"}),
		fileFlag(),
	}
}

// recSpan is what the flags ask for.
type recSpan struct {
	from, to time.Time
	fields   []string // nil is every one
	every    string   // ring, "" to choose
}

func span(o *app.Options, c *cli.Context, defaults []string) (recSpan, error) {
	var s recSpan
	var err error
	if s.from, err = app.ParseWhen(c.String("from"), o.Now()); err != nil {
		return s, err
	}
	if s.to, err = app.ParseWhen(c.String("to"), o.Now()); err != nil {
		return s, err
	}
	if !s.from.Before(s.to) {
		return s, app.Usagef("--from %s is not before --to %s", c.String("from"), c.String("to"))
	}
	switch text := c.String("fields"); text {
	case "":
		s.fields = defaults
	case "all":
	default:
		s.fields = app.SplitList(text)
	}
	if s.every = c.String("every"); s.every == "100ms" {
		s.every = "burst"
	}
	return s, nil
}

// query asks for the span in the resolution that was named, or the finest of
// each second that reaches back so far.
func (s *recSpan) query(ctx context.Context, m memory) (record.Query, error) {
	q := record.Query{Ring: s.every, From: s.from.UnixMilli(), To: s.to.UnixMilli(), Fields: s.fields}
	if q.Ring != "" {
		return q, nil
	}
	var err error
	q.Ring, err = ringFor(ctx, m, s.from)
	return q, err
}

// ringFor chooses the resolution for what began at from.
func ringFor(ctx context.Context, m memory, from time.Time) (string, error) {
	state, err := m.state(ctx)
	if err != nil {
		return "", err
	}
	first := map[string]time.Time{}
	for _, r := range state.Rings {
		first[r.Ring] = r.From
	}
	short, long := first["1s"], first["10s"]
	if !long.IsZero() && (short.IsZero() || from.Before(short) && long.Before(short)) {
		return "10s", nil
	}
	return "1s", nil
}

// series collects the span of each memory, in the order they were named.
func (s *recSpan) series(ctx context.Context, ms []memory, raw bool) (*app.Answers[*table.RecSeries], error) {
	if err := knownFields(ctx, ms, s.fields); err != nil {
		return nil, err
	}
	r := app.Ask(ctx, ms, func(ctx context.Context, m memory) (*table.RecSeries, error) {
		q, err := s.query(ctx, m)
		if err != nil {
			return nil, err
		}
		got, err := collect(ctx, m, q, raw)
		if err == nil && len(got.At) == 0 {
			err = nothingThen(ctx, m, s.from, s.to)
		}
		return got, err
	})
	if len(r.Vals) == 0 {
		return nil, unread(r)
	}
	return r, nil
}

// knownFields refuses names that no memory has. Those that one of them has may
// be missing in others, which are older.
func knownFields(ctx context.Context, ms []memory, names []string) error {
	if len(names) == 0 {
		return nil
	}
	known := fieldNames(ctx, ms)
	if len(known) == 0 {
		return nil
	}
	for _, name := range names {
		if slices.Contains(known, name) {
			continue
		}
		if slices.Contains(recDefaults(), name) {
			continue // of a build that does not have it
		}
		if best := knob.Closest(name, known); best != "" {
			return app.Usagef("--fields: there is no field %s; did you mean %s?", name, best)
		}
		return app.Usagef("--fields: there is no field %s; pushctl rec fields lists all fields", name)
	}
	return nil
}

// allFields returns the fields of every memory. One that does not answer
// is named as silent when it is asked for records.
func allFields(ctx context.Context, ms []memory) (all []record.Field) {
	for _, m := range ms {
		fields, _ := m.fields(ctx)
		for _, f := range fields {
			all = append(all, record.Field{Name: f.Name, Unit: f.Unit, Kind: record.Kind(f.Kind)})
		}
	}
	return all
}

// fieldNames returns the names of allFields, each once.
func fieldNames(ctx context.Context, ms []memory) (names []string) {
	for _, f := range allFields(ctx, ms) {
		names = append(names, f.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// nothingThen says that a span is empty, and what is there.
func nothingThen(ctx context.Context, m memory, from, to time.Time) error {
	said := "nothing was recorded " + momentText(from, to)
	state, err := m.state(ctx)
	if err != nil {
		return fmt.Errorf("%s (%w)", said, err)
	}
	var have []string
	for _, r := range state.Rings {
		if !r.To.IsZero() {
			have = append(have, fmt.Sprintf("%s from %s to %s", r.Ring, r.From.Local().Format(time.DateTime), r.To.Local().Format(time.DateTime)))
		}
	}
	if len(have) == 0 {
		return app.Advise(fmt.Errorf("%s, or at any other time", said), "  check recorder    pushctl rec status")
	}
	return fmt.Errorf("%s; available records: %s", said, strings.Join(have, ", "))
}

func momentText(from, to time.Time) string {
	if from.Equal(to) {
		return "at " + from.Local().Format(time.DateTime)
	}
	return "from " + from.Local().Format(time.DateTime) + " to " + to.Local().Format(time.DateTime)
}
