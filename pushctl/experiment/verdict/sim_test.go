package verdict

import (
	"flag"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// simulation makes the seconds of an experiment on a noisy machine, with slow clients.
type simulation struct {
	method  Method
	seconds int
	factors map[string]float64 // by which the treatment multiplies a metric
	slow    int                // clients that get 24 messages per second and read none
	limit   float64            // of the treatment's queues; the control's limit is 1,024
}

var simulated = flag.Int("runs", 100, "experiments without a change, for each method")

const simulatedRate = 200 // messages per second

// noise returns autocorrelated noise with rare spikes, as logarithms.
func noise(rng *rand.Rand, seconds int, size float64) []float64 {
	values := make([]float64, seconds)
	level := 0.0
	for i := range values {
		level = 0.8*level + 0.3*size*rng.NormFloat64()
		values[i] = level + size*rng.NormFloat64()
		if rng.IntN(50) == 0 {
			values[i] += 5 * size * rng.ExpFloat64()
		}
	}
	return values
}

// queues returns the queued and dropped messages and the open connections of each second. A shadow closes its
// slow clients after 75 s, give or take a few seconds.
func (s simulation) queues(rng *rand.Rand, limit float64) (queued, dropped, open []float64) {
	closed := 75 + rng.IntN(8)
	for i := range s.seconds {
		slow, backlog := float64(s.slow), 24*max(float64(i)-12, 0)
		if i >= closed {
			slow = 0
		}
		queued = append(queued, slow*min(backlog, limit))
		dropped = append(dropped, slow*min(max(backlog-limit, 0), 24))
		open = append(open, 48+slow)
	}
	return queued, dropped, open
}

func (s simulation) input(seed uint64) Input {
	rng := rand.New(rand.NewPCG(seed, 59))
	in := Input{Method: s.method}
	arms := Schedule(s.seconds/DefaultWindow, seed)
	in.Pairs = pairsOf(s.method, arms)
	machine := noise(rng, s.seconds, 0.1)
	node := func(m Metric, limit float64, treated func(second int) bool) (points, queues []Point) {
		queued, dropped, open := s.queues(rng, limit)
		own := noise(rng, s.seconds, 0.05)
		offset := math.Log1p(m.Unlike) * (rng.Float64() - 0.5) // two processes differ by up to Unlike
		for i := range s.seconds {
			p := Point{At: float64(i), Num: 0.01 * math.Exp(machine[i]+own[i]+offset), Den: 1}
			switch m.Name {
			case QueueWait:
				p.Num, p.Den = queued[i], simulatedRate*math.Exp(own[i]/10)
			case Drops:
				p.Num, p.Den = dropped[i], simulatedRate*math.Exp(own[i]/10)
			case Received, Timely:
				p.Num, p.Den = simulatedRate, simulatedRate
			case Connections:
				p.Num = open[i]
			case MemoryPerConn:
				p.Num, p.Den = p.Num*1e11, 1e5
			}
			if factor := s.factors[m.Name]; factor != 0 && treated(i) {
				p.Num *= factor
			}
			points, queues = append(points, p), append(queues, Point{At: p.At, Num: queued[i]})
		}
		return points, queues
	}
	for _, m := range Metrics() {
		series := Series{Metric: m}
		if s.method == Alternating {
			series.Shadow, in.Queued.Shadow = node(m, 1024, func(i int) bool { return arms[i/DefaultWindow] == Treatment })
			series.Control = series.Shadow
		} else {
			series.Shadow, in.Queued.Shadow = node(m, s.limit, func(int) bool { return true })
			series.Control, in.Queued.Control = node(m, 1024, func(int) bool { return false })
		}
		in.Series = append(in.Series, series)
	}
	in.Queued.Production = slices.Clone(in.Queued.Shadow)
	for i := range in.Queued.Production {
		in.Queued.Production[i].Num = 1024 * float64(s.slow)
	}
	return in
}

func pairsOf(method Method, arms []Arm) (pairs []Pair) {
	if method != Alternating {
		for at := 0.0; at < float64(len(arms)*DefaultWindow); at += 2 {
			window := Span{From: at, To: at + 2}
			pairs = append(pairs, Pair{Phase: PhaseAB, Control: window, Treatment: window})
		}
		return pairs
	}
	for i := 0; i+1 < len(arms); i += 2 {
		var windows [2]Span
		for k := i; k < i+2; k++ {
			windows[arms[k]] = Span{From: float64(k*DefaultWindow + DefaultSettle), To: float64((k + 1) * DefaultWindow)}
		}
		pairs = append(pairs, Pair{Phase: PhaseAB, Control: windows[Control], Treatment: windows[Treatment]})
	}
	return pairs
}

// watch evaluates after every pair until the verdict is certain. alarm reports whether any metric, even one that
// does not decide, was ever better or worse.
func watch(in Input) (v Verdict, seconds float64, alarm bool) {
	return watchUntil(in, func(v *Verdict) bool { return v.Certain })
}

// failed lets an experiment go on after a pass, which gives a false alarm every chance.
func failed(v *Verdict) bool { return v.Certain && v.Result == Fail }

func watchUntil(in Input, done func(*Verdict) bool) (v Verdict, seconds float64, alarm bool) {
	all := in.Pairs
	for n := 1; n <= len(all) && !done(&v); n++ {
		in.Pairs = all[:n]
		v, seconds = Judge(in)[0], max(all[n-1].Control.To, all[n-1].Treatment.To)
		alarm = alarm || slices.ContainsFunc(v.Effects, func(e Effect) bool { return e.Result == Better || e.Result == Worse })
	}
	return v, seconds, alarm
}

func TestEarlyStoppingKeepsTheFalseAlarmRate(t *testing.T) {
	runs := *simulated
	f := func(name string, s simulation) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			alarms := 0
			for seed := range uint64(runs) {
				_, _, alarm := watchUntil(s.input(seed), failed)
				if alarm {
					alarms++
				}
			}
			t.Logf("%d false alarms in %d experiments", alarms, runs)
			if alarms > int(float64(runs)*Alpha) {
				t.Fail()
			}
		})
	}
	f("side by side", simulation{method: SideBySide, seconds: 120, limit: 1024})
	f("side by side with slow clients", simulation{method: SideBySide, seconds: 120, limit: 1024, slow: 2})
	f("alternating", simulation{method: Alternating, seconds: 480})
}

func TestEffectsAreFoundEarly(t *testing.T) {
	const runs = 30
	f := func(s simulation, within float64, want Result, wantTradeOff bool) {
		t.Helper()
		right := 0
		for seed := range uint64(runs) {
			v, seconds, _ := watch(s.input(seed))
			if v.Certain && seconds <= within && v.Result == want && v.TradeOff == wantTradeOff {
				right++
			}
		}
		t.Logf("%+v: %d of %d", s, right, runs)
		if right < runs*9/10 {
			t.Errorf("%+v: %s within %v s in only %d of %d runs", s, want, within, right, runs)
		}
	}
	cpu := func(factor float64) map[string]float64 { return map[string]float64{CPUPerMessage: factor} }
	f(simulation{method: SideBySide, seconds: 100, slow: 1, limit: 64}, 30, Fail, false)
	f(simulation{method: QueuesOnly, seconds: 100, slow: 1, limit: 64}, 30, Fail, false)
	f(simulation{method: SideBySide, seconds: 100, slow: 1, limit: 1024, factors: map[string]float64{DeliverP50: 400}}, 70, Fail, false)
	f(simulation{method: SideBySide, seconds: 300, limit: 1024, factors: cpu(1.2)}, 300, Fail, false)
	f(simulation{method: Alternating, seconds: 480, factors: cpu(1.2)}, 480, Fail, false)
}

func TestChangeAgreesWithItsColumns(t *testing.T) {
	for _, method := range []Method{SideBySide, Alternating} {
		s := simulation{method: method, seconds: 120, slow: 2, limit: 64, factors: map[string]float64{DeliverP50: 400, CPUPerMessage: 0.7}}
		for _, e := range Judge(s.input(1))[0].Effects {
			want := e.Treatment - e.Control
			if !e.Metric.Absolute {
				want = e.Treatment/e.Control - 1
			}
			if e.Windows < 2 || math.Abs(e.Change-want) > 1e-9 || e.Low > e.Change || e.High < e.Change {
				t.Errorf("%s: want a change of %v: %+v", method, want, e)
			}
		}
	}
}

// A longer queue changes nothing until the control's queue is full.
func TestNothingIsEqualWhileQueuesGrow(t *testing.T) {
	in := simulation{method: QueuesOnly, seconds: 40, slow: 1, limit: 4096}.input(1)
	in.QueueKnob = true
	v, _, _ := watch(in)
	if v.Certain || v.Settled || v.Result != Inconclusive {
		t.Errorf("%+v", v)
	}
	v, seconds, _ := watch(simulation{method: QueuesOnly, seconds: 100, limit: 4096}.input(1))
	if !v.Certain || v.Result != Pass || seconds != fillSeconds {
		t.Errorf("without slow clients, after %v s: %+v", seconds, v)
	}
}

func TestSampleWithoutSlowClientsCannotClearAQueueKnob(t *testing.T) {
	in := simulation{method: QueuesOnly, seconds: 100, limit: 64}.input(1)
	in.QueueKnob, in.Queued.Production = true, []Point{{At: 99, Num: 1024}}
	if v := Judge(in)[0]; v.Result != Inconclusive {
		t.Errorf("%+v", v)
	}
}

func TestOneShadowCannotClearAQueueKnob(t *testing.T) {
	in := simulation{method: Alternating, seconds: 480}.input(1)
	in.QueueKnob = true
	if v := Judge(in)[0]; v.Result != Inconclusive || slices.ContainsFunc(v.with(Equal), func(e *Effect) bool { return e.Metric.Exact }) {
		t.Errorf("%+v", v)
	}
}

func TestDifferenceInTheAAPhaseVoidsTheResult(t *testing.T) {
	in := simulation{method: SideBySide, seconds: 120, limit: 1024, factors: map[string]float64{CPUPerMessage: 3}}.input(1)
	for i := range 30 {
		in.Pairs[i].Phase = PhaseAA
	}
	if v := Judge(in)[0]; v.Result != Inconclusive || v.AAClean {
		t.Errorf("%+v", v)
	}
}

func TestExcludedSecondsDoNotCount(t *testing.T) {
	in := simulation{method: SideBySide, seconds: 60, limit: 1024}.input(1)
	in.Exclude = []Span{{From: 10, To: 30}}
	if v := Judge(in)[0]; v.Effects[0].Windows != 20 || v.Excluded != 20 {
		t.Errorf("%+v", v)
	}
}
