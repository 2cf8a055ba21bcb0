package experiment

import (
	"cmp"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// Plan is when a shadow runs with what. The A/A phase comes first: arms take
// turns although both are alike, which shows what this pair of machines calls
// a difference.
type Plan struct {
	AA     time.Duration
	AB     time.Duration
	Window time.Duration // that an arm lasts
	Settle time.Duration // behind a switch, not counted
	Tries  int           // treatments: 1, or the values of a sweep
	// Beside is a plan with a second shadow as control: nothing takes turns,
	// the treatment lasts all of AB, and there is no A/A phase by default.
	Beside bool
	Seed   uint64 // of the order within pairs
}

// Bounds of a plan.
const (
	WindowMin    = 5 * time.Second
	WindowMax    = 10 * time.Minute
	ForMax       = 24 * time.Hour
	windowsAA    = 4 // least
	pairsAB      = 3 // least, for each treatment
	windows      = 30
	besideWindow = 2 * time.Second // nothing switches, so windows can be short
	besideMin    = 20 * time.Second
)

// NewPlan divides total. An aa or window of zero selects the default. With one shadow, that is a fifth of the time
// for A/A, and windows of ten seconds, or less in a short run.
func NewPlan(total, aa, window time.Duration, tries int, beside bool, seed uint64) Plan {
	p := Plan{AA: aa, Window: window, Tries: max(tries, 1), Beside: beside, Seed: seed}
	if beside {
		p.Window = cmp.Or(window, besideWindow)
		p.AA = aa.Truncate(p.Window)
		p.AB = max(total-p.AA, 0)
		return p
	}
	if p.Window == 0 {
		p.Window = (total / time.Duration(windows*p.Tries)).Truncate(time.Second)
		p.Window = min(max(p.Window, WindowMin), verdict.DefaultWindow*time.Second)
	}
	if p.AA == 0 {
		p.AA = max(total/5, windowsAA*p.Window)
	}
	p.AA = max(p.AA.Truncate(2*p.Window), 0)
	p.AB = max((total - p.AA).Truncate(p.round()), 0)
	p.Settle = max(p.Window*verdict.DefaultSettle/verdict.DefaultWindow, time.Second)
	return p
}

// round is a pair of windows for each treatment.
func (p *Plan) round() time.Duration { return time.Duration(2*p.Tries) * p.Window }

// Check says what is wrong with a plan.
func (p *Plan) Check() error {
	least := windowsAA*p.Window + pairsAB*p.round()
	switch {
	case p.Window < WindowMin && !(p.Beside && p.Window == besideWindow) || p.Window > WindowMax:
		return fmt.Errorf("--window %s: expected %s to %s", short(p.Window), short(WindowMin), short(WindowMax))
	case p.AA < windowsAA*p.Window && !(p.Beside && p.AA == 0):
		return fmt.Errorf("--aa: the A/A phase needs at least %d windows of %s to measure the noise: use %s or more", windowsAA, short(p.Window), short(windowsAA*p.Window))
	case p.Beside && p.AB < max(besideMin, windowsAA*p.Window):
		return fmt.Errorf("--for: the run is too short: it must last at least %s; most verdicts need a minute", short(p.AA+max(besideMin, windowsAA*p.Window)))
	case !p.Beside && p.AB < pairsAB*p.round():
		return fmt.Errorf("--for: the run is too short: with a measurement window of %s, it must last at least %s; a longer run gives a clearer result", short(p.Window), short(max(least, p.AA+pairsAB*p.round())))
	case p.Total() > ForMax:
		return fmt.Errorf("--for: %s exceeds the maximum experiment length of %s", short(p.Total()), short(ForMax))
	}
	return nil
}

// Total is how long the arms take together.
func (p *Plan) Total() time.Duration { return p.AA + p.AB }

// Slot is a stretch of time in which a shadow runs with one thing.
type Slot struct {
	From, To time.Duration // since the arms began
	Phase    verdict.Phase
	Arm      verdict.Arm // in the A/A phase only a label
	Trial    int         // of a sweep: whose pair it is
}

// Slots lists a plan's slots. The arms of a pair come in an order that is drawn,
// so that nothing that comes and goes on that machine can keep time with them.
// The treatments of a sweep take turns by pairs.
func (p *Plan) Slots() []Slot {
	var out []Slot
	switch {
	case !p.Beside:
		for i, arm := range verdict.Schedule(int(p.AA/p.Window), p.Seed) {
			out = append(out, Slot{From: time.Duration(i) * p.Window, Phase: verdict.PhaseAA, Arm: arm})
		}
		for i, arm := range verdict.Schedule(int(p.AB/p.Window), p.Seed+1) {
			out = append(out, Slot{From: p.AA + time.Duration(i)*p.Window, Phase: verdict.PhaseAB, Arm: arm, Trial: i / 2 % p.Tries})
		}
	case p.AA > 0:
		out = append(out, Slot{Phase: verdict.PhaseAA})
		fallthrough
	default:
		out = append(out, Slot{From: p.AA, Phase: verdict.PhaseAB, Arm: verdict.Treatment})
	}
	for i := range out {
		out[i].To = p.Total()
		if i+1 < len(out) {
			out[i].To = out[i+1].From
		}
	}
	return out
}

// setsAtStart reports whether the treatment is in place before the first connection opens.
func (p *Plan) setsAtStart() bool { return p.Beside && p.AA == 0 }

// pairs lists the pairs of windows of a trial that have ended by a time.
func (p *Plan) pairs(trial int, until time.Duration) (pairs []verdict.Pair) {
	span := func(from, to time.Duration) verdict.Span { return verdict.Span{From: from.Seconds(), To: to.Seconds()} }
	slots := p.Slots()
	if p.Beside {
		for _, s := range slots {
			for at := s.From; at+p.Window <= min(s.To, until); at += p.Window {
				window := span(at, at+p.Window)
				pairs = append(pairs, verdict.Pair{Phase: s.Phase, Control: window, Treatment: window})
			}
		}
		return pairs
	}
	for i := 0; i+1 < len(slots) && slots[i+1].To <= until; i += 2 {
		a, b := slots[i], slots[i+1]
		if a.Arm != verdict.Control {
			a, b = b, a
		}
		if a.Phase == verdict.PhaseAA || a.Trial == trial {
			pairs = append(pairs, verdict.Pair{Phase: a.Phase, Control: span(a.From+p.Settle, a.To), Treatment: span(b.From+p.Settle, b.To)})
		}
	}
	return pairs
}

// short writes a time without zero parts: 10m, 1m30s, 2h.
func short(d time.Duration) string {
	if d >= time.Second {
		d = d.Round(time.Second)
	}
	return quantity.FormatDuration(d)
}
