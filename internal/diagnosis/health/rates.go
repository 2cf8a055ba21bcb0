package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// outcomeRates derives the 1, 10 and 100 s rates from the totals of successive samples.
type outcomeRates struct {
	start  time.Time
	lastMS uint32
	rows   map[row]*[2]counterRate // all requests, and the refused ones
}

type counterRate struct {
	decay.Rate
	total uint64
}

func (c *counterRate) update(nowMS uint32, total uint64) pushdapi.Windows {
	c.Spread(nowMS, total-min(total, c.total))
	c.total = total
	r := c.Read(nowMS)
	return pushdapi.Windows{S1: r[0], S10: r[1], S100: r[2]}
}

// fill takes the first sample as the baseline, because an upgrade inherits totals.
func (r *outcomeRates) fill(s *pushdapi.Stats) {
	if r.rows == nil {
		r.start, r.rows = s.At, map[row]*[2]counterRate{}
		for _, o := range s.Outcomes {
			r.rows[row{o.Request, o.App}] = &[2]counterRate{{total: o.Total}, {total: o.RefusedTotal}}
		}
	}
	nowMS := uint32(s.At.Sub(r.start).Milliseconds()) + 1 // 0 means never to a decay.Rate
	for i := range s.Outcomes {
		o := &s.Outcomes[i]
		k := row{o.Request, o.App}
		if r.rows[k] == nil {
			idle := counterRate{Rate: decay.Rate{At: r.lastMS}}
			r.rows[k] = &[2]counterRate{idle, idle}
		}
		o.Rate = r.rows[k][0].update(nowMS, o.Total)
		o.RefusedRate = r.rows[k][1].update(nowMS, o.RefusedTotal)
	}
	r.lastMS = nowMS
}

// SuccessRate counts one kind of request for one application on all nodes; see pushdapi.Outcome.
type SuccessRate struct {
	Request     string           `json:"request"`
	App         string           `json:"app,omitempty"`
	Succeeded   uint64           `json:"succeeded"` // in the last 10 to 20 s
	Refused     uint64           `json:"refused"`
	Reason      string           `json:"reason,omitempty"` // the top error code of the node with the most refusals
	Source      string           `json:"source,omitempty"`
	Rate        pushdapi.Windows `json:"rate"`
	RefusedRate pushdapi.Windows `json:"refused_rate"`
}

// Share returns the share of requests that succeeded over 1, 10 or 100 s. ok is false if there were none.
func (r *SuccessRate) Share(seconds int) (share float64, ok bool) {
	const remainder = 0.3 // about what is left of one request after one window
	if r.Rate.Of(seconds)*float64(seconds) < remainder {
		return 0, false
	}
	return max(0, 1-r.RefusedRate.Of(seconds)/r.Rate.Of(seconds)), true
}

// successRates returns the rates that have recent requests, those with the most refusals first.
func successRates(v *View) (all []SuccessRate) {
	var outcomes []pushdapi.Outcome
	for _, s := range v.answered() {
		if !s.Shadow {
			outcomes = append(outcomes, s.Outcomes...)
		}
	}
	slices.SortStableFunc(outcomes, func(a, b pushdapi.Outcome) int { return cmp.Compare(b.Refused, a.Refused) })
	rows := map[row]*SuccessRate{}
	for _, o := range outcomes {
		r := rows[row{o.Request, o.App}]
		if r == nil {
			r = &SuccessRate{Request: o.Request, App: o.App, Reason: o.Reason, Source: o.Source}
			rows[row{o.Request, o.App}] = r
		}
		r.Succeeded += o.Succeeded
		r.Refused += o.Refused
		r.Rate = r.Rate.Plus(o.Rate)
		r.RefusedRate = r.RefusedRate.Plus(o.RefusedRate)
	}
	order := append(pushdapi.RatedRequests(), pushdapi.RequestBlocked)
	for _, r := range rows {
		if _, recent := r.Share(100); recent && slices.Contains(order, r.Request) {
			all = append(all, *r)
		}
	}
	slices.SortFunc(all, func(a, b SuccessRate) int {
		return cmp.Or(cmp.Compare(b.Refused, a.Refused), slices.Index(order, a.Request)-slices.Index(order, b.Request), cmp.Compare(a.App, b.App))
	})
	return all
}
