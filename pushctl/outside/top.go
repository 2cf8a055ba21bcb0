//go:build linux

package outside

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// topWarmUp is how long top samples before it shows the first table.
const topWarmUp = 2 * time.Second

// topQuery is the order and the length of the table.
type topQuery struct {
	by        string
	window, n int
}

// topOrders returns the values of --by that score knows.
func topOrders() []string { return []string{"wait", "queued", "bytes", "in", "out", "drain", "rtt"} }

// topDoc is the output of top.
type topDoc struct {
	summary
	By              string  `json:"by"`
	IntervalSeconds float64 `json:"interval_seconds"` // between the last two samples
	Rows            []row   `json:"rows"`
}

// Top is "pushctl top" for the selected server. every is the value of --watch.
func Top(o *app.Options, c *cli.Context, every time.Duration) error {
	sel, err := selector(c)
	if err != nil {
		return err
	}
	maxCPU, err := app.ParseMaxCPU(c.String("max-cpu"))
	q := topQuery{by: c.String("by"), window: c.Int("window"), n: c.Int("n")}
	switch {
	case err != nil:
		return err
	case q.n < 1:
		return app.Usagef("-n %d: expected at least 1", q.n)
	case q.by == "drops" || q.by == "lost" || q.by == "peak":
		return app.Usagef("--by %s: the kernel cannot see messages that a server drops or queues; use --by wait", q.by)
	case !slices.Contains(topOrders(), q.by):
		return app.Usagef("--by %s needs a pushd node; with --pid or --unit, choose %s", q.by, app.List(topOrders(), "or"))
	case c.IsSet("where"):
		return app.Usagef("--where needs a pushd node; select connections with --port, or filter the output of -o ndjson")
	}
	obs, err := observe(sel, live)
	if err != nil {
		return err
	}
	defer obs.server.Close()
	if err := obs.watch(c.Context, topWarmUp); err != nil {
		return err
	}

	// Show would retry a failed sample forever, but a process does not come back.
	ctx, fail := context.WithCancelCause(c.Context)
	defer fail(nil)
	shown := false
	err = o.Show(ctx, every, func(ctx context.Context) (*app.View, error) {
		if shown {
			err := obs.pause(ctx, 0, maxCPU)
			if err == nil {
				err = obs.take()
			}
			if err != nil {
				fail(err)
				return nil, err
			}
		}
		shown = true
		doc := &topDoc{summary: obs.summary(), By: q.by, IntervalSeconds: obs.now - obs.before, Rows: obs.top(q)}
		return &app.View{Docs: []any{doc}, Rows: app.Anys(doc.Rows),
			Lines: func() []string { return doc.lines(again(sel), every, o.Wide(), o.Style) }}, nil
	})
	return cmp.Or(err, context.Cause(ctx))
}

// top returns the worst connections, the worst first.
func (t *tracker) top(q topQuery) []row {
	var all []ranked
	rank := func(c *conn) {
		if score := c.score(t, q); score > 0 {
			all = append(all, ranked{c, score})
		}
	}
	if q.by == "in" || q.by == "out" || q.by == "rtt" {
		for _, c := range t.conns {
			if c.sample == t.sample {
				rank(c)
			}
		}
	} else {
		for _, c := range t.recent {
			rank(c)
		}
	}
	rows := []row{}
	for _, r := range worst(all, q.n) {
		rows = append(rows, r.row(t))
	}
	return rows
}

type ranked struct {
	*conn
	score float64
}

// worst sorts all and returns the first n. Equal scores keep their order from one table to the next.
func worst(all []ranked, n int) []ranked {
	slices.SortFunc(all, func(a, b ranked) int {
		if a.score != b.score {
			return cmp.Compare(b.score, a.score)
		}
		return cmp.Compare(a.Cookie, b.Cookie)
	})
	return all[:min(n, len(all))]
}

// score is higher for a worse connection, and 0 for a connection that is not listed.
func (c *conn) score(t *tracker, q topQuery) float64 {
	switch {
	case q.by == "rtt":
		return float64(c.RTT)
	case c.activity == nil:
		return 0
	case q.by == "in":
		return t.rates(&c.in, t.now-c.since).Of(q.window)
	case q.by == "out":
		return t.rates(&c.out, t.now-c.since).Of(q.window)
	case q.by == "queued", q.by == "bytes":
		return float64(c.Queued)
	case q.by == "drain":
		d := c.drain(t)
		if d.State == decay.Growing.String() {
			return 1e12 + float64(c.Queued)
		}
		return d.Seconds + float64(c.Queued)/1e12
	}
	w := c.wait(t)
	score := max(w.Seconds, w.Low)
	if c.heldBy(t).Kind != why.Healthy {
		score = max(score, c.latest.unread, c.latest.unaccepted, c.latest.stopped) + 1
	}
	return score
}

func (d *topDoc) lines(selected string, every time.Duration, wide bool, st table.Style) []string {
	title := fmt.Sprintf("%s  %s, %s queued; from the kernel's sockets", table.Safe(d.Server), units.Plural(d.Connections, "connection"), units.Count(d.WithQueue))
	lines := []string{st.Apply(table.Strong, title)}
	for _, note := range d.notes() {
		lines = append(lines, st.Apply(table.Warn, note))
	}
	switch {
	case len(d.Rows) > 0:
		lines = append(append(lines, d.grid().Lines(st.Columns(wide), st)...), "")
		if d.OverSeconds < 100 {
			lines = append(lines, st.Apply(table.Faint, fmt.Sprintf("Observed for %s; longer windows show the average so far.", units.Seconds(math.Round(d.OverSeconds)))))
		}
	case d.Connections == 0:
		lines = append(lines, "no connections")
	case d.By == "in" || d.By == "out" || d.By == "rtt":
		lines = append(lines, "the server has sent nothing")
	default:
		lines = append(lines, table.Next("nothing is queued. To list the busiest connections: pushctl top "+selected+" --by out")...)
	}
	if every > 0 && d.IntervalSeconds > 2*every.Seconds() {
		lines = append(lines, fmt.Sprintf("Updated every %s to stay within --max-cpu.", units.Seconds(d.IntervalSeconds)))
	}
	if len(d.Rows) > 0 && d.Rows[0].HeldBy.Kind != why.Healthy {
		lines = append(lines, table.Next("See the evidence: pushctl why "+selected+" "+app.Quoted(d.Rows[0].Peer))...)
	}
	if lines[len(lines)-1] == "" {
		lines = lines[:len(lines)-1]
	}
	return lines
}

func (d *topDoc) grid() *table.Grid {
	in := d.By == "in"
	g := &table.Grid{Columns: []table.Column{
		{Head: "PEER"}, {Head: "LOCAL", Wide: true}, {Head: "QUEUED", Right: true}, {Head: "UNREAD", Right: true, Wide: true},
		{Head: "IN 1s", Right: true, Wide: !in}, {Head: "10s", Right: true, Wide: !in}, {Head: "100s", Right: true, Wide: !in, Spare: true},
		{Head: "OUT 1s", Right: true, Wide: in}, {Head: "10s", Right: true, Wide: in}, {Head: "100s", Right: true, Wide: in, Spare: true},
		{Head: "WAIT", Right: true}, {Head: "DRAIN", Right: true}, {Head: "RTT", Right: true, Wide: d.By != "rtt"},
		{Head: "HELD BY"}, {Head: "CAUSE", Wide: true},
	}}
	size := func(n uint32) table.Text {
		if n == 0 {
			return table.Text{S: units.Dash}
		}
		return table.Text{S: units.Bytes(n)}
	}
	rate := func(v float64) table.Text { return table.Text{S: units.ByteRate(math.Round(v))} }
	for _, r := range d.Rows {
		held := table.Text{S: string(r.HeldBy.Kind), Mark: table.Warn}
		if r.HeldBy.Kind == why.Healthy {
			held = table.Text{S: units.Dash}
		}
		g.Rows = append(g.Rows, []table.Text{{S: r.Peer}, {S: r.Local}, size(r.QueuedBytes), size(r.UnreadBytes),
			rate(r.In.S1), rate(r.In.S10), rate(r.In.S100), rate(r.Out.S1), rate(r.Out.S10), rate(r.Out.S100),
			{S: column.Estimate(r.Wait)}, {S: column.Estimate(r.Drain)}, {S: units.Cell(r.RTTSeconds)}, held, {S: cmp.Or(r.HeldBy.Cause, units.Dash)}})
	}
	return g
}
