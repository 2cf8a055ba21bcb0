package experiment

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/fidelity"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// newReport begins the report with what was asked for.
func (e *experiment) newReport() *report.Report {
	p := &e.o.Plan
	r := &report.Report{Form: report.Form, Begin: e.begin, Settings: report.Settings{
		Sample: e.o.Query.Sample, Redact: e.o.Query.Redact.String(),
		For: p.Total().Seconds(), AA: p.AA.Seconds(), Window: p.Window.Seconds(), Settle: p.Settle.Seconds(),
		Alpha: verdict.Alpha, Seed: p.Seed}}
	if !e.o.Mirror {
		r.Settings.Method = e.method()
	}
	for _, c := range e.o.StopIf {
		r.Settings.StopIf = append(r.Settings.StopIf, c.String())
	}
	return r
}

// describe names the sides.
func (e *experiment) describe() {
	e.r.From = sideOf(e.production)
	if e.to != nil {
		e.r.To = sideOf(e.to)
	}
	if e.control != nil {
		c := sideOf(e.control)
		e.r.Control = &c
	}
}

func sideOf(s *side) report.Side {
	out := report.Side{Address: s.node.Addr()}
	if st := s.state().last; st != nil {
		out.Name, out.Version, out.Shadow, out.Connections = st.Node, st.Version, st.Shadow, st.Connections.Total
	}
	return out
}

// finish fills the report from what was gathered.
func (e *experiment) finish() {
	r := e.r
	r.End = time.Now()
	r.Tap = e.tap
	if e.to != nil {
		r.To.Connections = sideOf(e.to).Connections
	}
	counts := e.o.To.Counts()
	r.Driver = &counts
	if e.o.Control != nil {
		c := e.o.Control.Counts()
		r.Beside = &c
		r.Control.Connections = sideOf(e.control).Connections
	}
	if e.recorded() {
		r.Settings.File = e.o.Production.Addr()
	} else {
		r.Cost = e.cost()
	}
	r.Plots = e.plots()
	if !e.o.Mirror && !e.arms.IsZero() {
		e.conclude()
		if e.o.UntilSure && slices.ContainsFunc(e.verdicts, func(v verdict.Verdict) bool { return v.HasUnsureCost() }) {
			e.note("the run ended before every cost was decided: use a longer --for or recording, or --amplify")
		}
		r.Check = fidelity.Compare(fidelity.Input{Production: e.production.state().work, Shadow: cmp.Or(e.control, e.to).state().work,
			Share: e.sample() / 100, Copies: max(e.o.Amplify, 1)})
	}
	r.Excluded = e.excluded()
}

// conclude adds the verdicts. A verdict that stopped the experiment is not evaluated again.
func (e *experiment) conclude() {
	if e.verdicts == nil {
		e.verdicts = e.judge(e.measured)
	}
	for i, set := range e.trials() {
		t := report.Trial{Name: trialName(set), Verdict: e.verdicts[i]}
		for _, s := range set {
			t.Set = append(t.Set, report.Knob{Name: s.Name, Before: e.sideOfTrial(i).knobs.was(s.Name), Value: s.Value})
		}
		e.r.Trials = append(e.r.Trials, t)
	}
	e.r.Finish()
	if t := e.r.Recommended(); t != nil {
		e.r.Rollout = rollout(t, e.production.state().last, e.o.Production.Addr())
	}
}

// trialName is what a trial is called: its settings.
func trialName(set []Setting) string {
	var parts []string
	for _, s := range set {
		parts = append(parts, s.String())
	}
	return strings.Join(parts, " ")
}

// excluded lists the spans that do not count, in seconds of the experiment. It leaves out the shutdown.
func (e *experiment) excluded() []verdict.Span {
	out := slices.Clone(e.r.Excluded)
	for _, shadow := range e.shadows() {
		for _, s := range shadow.Counts().Excluded {
			if s.Why == drive.DropLost && shadow != e.o.Control { // the tried setting may be the cause
				continue
			}
			span := verdict.Span{From: s.From.Sub(e.begin).Seconds(), To: s.To.Sub(e.begin).Seconds(), Why: s.Why}
			if e.measured == 0 || s.From.Before(e.arms.Add(e.measured)) {
				out = append(out, span)
			}
		}
	}
	return out
}

func (e *experiment) method() verdict.Method {
	switch {
	case e.o.Control == nil:
		return verdict.Alternating
	case e.o.Control.Temporary != e.o.To.Temporary:
		return verdict.QueuesOnly
	}
	return verdict.SideBySide
}

// judge evaluates the windows that have ended by a time since the first slot.
func (e *experiment) judge(until time.Duration) []verdict.Verdict {
	begin := e.arms.Sub(e.begin).Seconds()
	var exclude []verdict.Span
	for _, s := range e.excluded() {
		exclude = append(exclude, verdict.Span{From: s.From - begin, To: s.To - begin, Why: s.Why})
	}
	var inputs []verdict.Input
	for trial, set := range e.trials() {
		tried := e.sideOfTrial(trial)
		series := func(m verdict.Metric) verdict.Series {
			return verdict.Series{Metric: m, Production: e.points(e.production, m.Name, begin),
				Shadow: e.points(tried, m.Name, begin), Control: e.points(cmp.Or(e.control, tried), m.Name, begin)}
		}
		in := verdict.Input{Method: e.method(), Pairs: e.o.Plan.pairs(trial, until), Exclude: exclude,
			Queued: series(verdict.Metric{Name: queuedSeries}), QueueKnob: ChangesQueues(set), Unexercised: cmp.Or(e.unexercised(set), unresumed(set, e.o.To.Counts().Resumed))}
		e.compareDrivers(&in, tried)
		for _, m := range verdict.Metrics() {
			in.Series = append(in.Series, series(m))
		}
		inputs = append(inputs, in)
	}
	return verdict.Judge(inputs...)
}

// plotPoints is how many points a line of the report has at most.
const plotPoints = 600

// plots are the metrics over time, thinned.
func (e *experiment) plots() (out []report.Plot) {
	end := e.now()
	step := math.Max(1, math.Ceil(end/plotPoints))
	n := int(end/step) + 1
	for _, m := range verdict.Metrics() {
		p := report.Plot{Metric: m}
		for i := range n {
			p.At = append(p.At, float64(i)*step)
		}
		line := func(s *side) report.Values {
			seconds := e.amounts(s, m.Name)
			if ofReceipts()[m.Name] != nil && e.control != nil {
				widen(seconds, e.amounts(e.control, m.Name))
			}
			return thin(seconds, step, n)
		}
		p.Production = line(e.production)
		if e.to != nil {
			p.Shadow = line(e.to)
		}
		if e.control != nil {
			p.Control = line(e.control)
		}
		out = append(out, p)
	}
	return out
}

// widen gives each second at least the denominator that it has on the control.
func widen(seconds, control []timed) {
	for i := range min(len(seconds), len(control)) {
		seconds[i].den = max(seconds[i].den, control[i].den)
	}
}

// thin sums up the seconds of each step.
func thin(in []timed, step float64, n int) report.Values {
	sums := make([]amount, n)
	counts := make([]int, n)
	for _, t := range in {
		i := int(t.at / step)
		if i < 0 || i >= n || math.IsNaN(t.ratio()) {
			continue
		}
		sums[i].num += t.num
		sums[i].den += t.den
		counts[i]++
	}
	out := make(report.Values, n)
	for i := range out {
		switch {
		case counts[i] == 0:
			out[i] = math.NaN()
		case sums[i].den == 0:
			out[i] = sums[i].num / float64(counts[i])
		default:
			out[i] = sums[i].ratio()
		}
	}
	return out
}

// cost is what the tee took of production.
func (e *experiment) cost() *report.Cost {
	_, rows := e.production.all()
	var during []row
	for _, r := range rows {
		if e.joined > 0 && r.at > e.joined {
			during = append(during, r)
		}
	}
	c := &report.Cost{During: loadIn(during)}
	if before := alike(e.before, during); len(before) >= rowsLeast {
		c.Before = loadIn(before)
	}
	if t := e.tap; t != nil && e.joined > 0 {
		c.TapCPU = 100 * t.CPUSeconds / math.Max(tapSeconds(t, e.r.End), 1)
	}
	return c
}

func tapSeconds(t *pushdapi.Tap, now time.Time) float64 {
	if t.EndedAt.After(t.Since) {
		now = t.EndedAt
	}
	return now.Sub(t.Since).Seconds()
}

func loadIn(rows []row) report.Load {
	f := report.Load{Seconds: float64(len(rows))}
	var cpu, delivered float64
	for _, r := range rows {
		if !math.IsNaN(r.cpu) && !math.IsNaN(r.delivered) {
			cpu, delivered = cpu+r.cpu, delivered+r.delivered
		}
	}
	if delivered > 0 {
		f.CPUMessage = cpu / delivered
	}
	if v := meanOf(rows, func(r row) float64 { return r.p99 }); !math.IsNaN(v) {
		f.P99 = v
	}
	if v := meanOf(rows, func(r row) float64 { return r.drops }); !math.IsNaN(v) {
		f.Dropped = v
	}
	return f
}
