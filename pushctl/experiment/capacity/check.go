package capacity

import (
	"context"
	"fmt"
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/experiment/fidelity"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// checkFirst measures the shadow at 1x, unless the first step will do so.
func (t *test) checkFirst(ctx context.Context, firstCopies int) error {
	share := t.Traffic.Share()
	copies := min(int(math.Ceil(1/share)), copiesWithin(t.Max, share))
	if copies == firstCopies {
		return nil
	}
	t.checking = true
	defer func() { t.checking = false }()
	_, err := t.step(ctx, copies, float64(copies)*share)
	return err
}

// compare keeps the comparison of the first measurement.
func (t *test) compare(s *Step) {
	if t.report.Check != nil {
		return
	}
	network, _, _ := pushdapi.Target(t.Shadow.Addr())
	t.report.Check = fidelity.Compare(fidelity.Input{Production: s.production, Shadow: s.shadow,
		Share: s.Load / float64(s.Copies), Copies: s.Copies, AdminSocket: network == "unix"})
}

func (r *Report) checkLines(style table.Style) []string {
	if r.Check == nil || len(r.Check.Rows) == 0 {
		return nil
	}
	g := &table.Grid{Columns: []table.Column{{Head: "at " + loadText(r.Check.Load)},
		{Head: table.Safe(r.Source), Right: true}, {Head: table.Safe(r.Shadow), Right: true}}}
	for _, row := range r.Check.Rows {
		write := multiple
		if row.Name == fidelity.CPURow {
			write = units.Percent
		}
		g.Rows = append(g.Rows, []table.Text{{S: row.Name}, {S: write(row.Production)}, {S: write(row.Shadow)}})
	}
	return append(g.Lines(style.Columns(false), style), "")
}

// doubts qualifies the headroom. It estimates a correction only downwards, and only for a limit of CPU time.
func (r *Report) doubts() []string {
	sentences := r.Check.Warnings()
	if r.Check != nil && r.Check.CPURatio < 1 && r.Holds > 0 && r.Limit.ofCPU() {
		sentences = append(sentences, fmt.Sprintf("Plan with about %s instead.", loadText(r.Holds*r.Check.CPURatio)))
	}
	return sentences
}
