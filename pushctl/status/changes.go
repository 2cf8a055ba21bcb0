package status

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

const (
	changesSpan    = 10 * time.Minute // before the start of a problem
	changesLag     = 15 * time.Second // after it, because that start is known only to a step
	changesTimeout = time.Second      // a slow history must not hold up the problems
	changesNear    = 2 * time.Minute  // within which a change fits even if the problem does not name its subject
	changesMax     = 3                // for each problem
)

// suspicion is the start of a problem, and what is known about it.
type suspicion struct {
	since     time.Time
	nodes     []string // empty for the fleet as a whole
	text      string
	explained bool // text names the cause, so a change fits only if text mentions it, or it is no knob and came just before
}

// addChanges adds the events that may have caused the problems of a report. It omits the histories that cannot be read.
func addChanges(ctx context.Context, o *app.Options, survey *app.Survey, v *health.View, r *health.Report) {
	ctx, cancel := context.WithTimeout(ctx, changesTimeout)
	defer cancel()
	earliest := v.Now
	for _, p := range r.Problems {
		if !p.Since.IsZero() && p.Since.Before(earliest) {
			earliest = p.Since
		}
	}
	rankChanges(r, timeline.Merge(readHistories(ctx, o, survey, v, earliest.Add(-changesSpan)).sources))
}

func rankChanges(r *health.Report, events []timeline.Entry) {
	for i := range r.Impacts {
		entry := &r.Impacts[i]
		entry.Changes = suspects(events, suspicion{entry.Since, entry.Nodes, entry.Cause + " " + entry.App, !entry.Effects[0].Symptom})
		r.Changes = append(r.Changes, entry.Changes...)
	}
	for i := range r.Problems {
		if p := &r.Problems[i]; !p.Effect && p.CausedBy == "" {
			p.Changes = suspects(events, suspicion{cmp.Or(p.Since, r.At), p.Where, p.Message, false})
			r.Changes = append(r.Changes, p.Changes...)
		}
	}
	slices.SortFunc(r.Changes, func(a, b timeline.Entry) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Text, b.Text)) })
	r.Changes = slices.CompactFunc(r.Changes, func(a, b timeline.Entry) bool { return a.Event == b.Event })
}

// suspects returns the events that fit a problem best, the most likely first.
func suspects(events []timeline.Entry, s suspicion) []timeline.Entry {
	fitting := slices.DeleteFunc(slices.Clone(events), func(e timeline.Entry) bool { return fit(&e, s) == 0 })
	slices.SortStableFunc(fitting, func(a, b timeline.Entry) int { return cmp.Compare(fit(&b, s), fit(&a, s)) })
	const distance = 10 // by which an event may fit worse than the best
	fitting = slices.DeleteFunc(slices.Clone(fitting), func(e timeline.Entry) bool { return distance*fit(&e, s) < fit(&fitting[0], s) })
	return fitting[:min(len(fitting), changesMax)]
}

// subjects finds the first part of a knob's name, and the names of configuration items.
var subjects = regexp.MustCompile(`\b([a-z_]{3,})\.[a-z_.]+|\b(deny|allow|token[_ ]keys|certificates?)\b`)

// observingKnobs finds the knobs that change only what a node records.
var observingKnobs = regexp.MustCompile(`\b(log|recorder|history|check|timeline)\.[a-z_.]+`)

// additions finds the events that only add something, and so break nothing.
var additions = regexp.MustCompile(`^(create |add token )`)

// fit rates an event as the cause of a problem by its kind, time, place and subject. It is 0 for an event that cannot
// be the cause, or that is mostly an effect, such as an election.
func fit(e *timeline.Entry, s suspicion) float64 {
	before := s.since.Sub(e.At)
	score := map[string]float64{timeline.KindKnob: 4, timeline.KindUpgrade: 2, timeline.KindCertificate: 2, timeline.KindToken: 1,
		timeline.KindDrain: 1, timeline.KindClock: 1, timeline.KindNode: 0.5}[e.Kind]
	if score == 0 && e.By != "" && e.Kind != timeline.KindIncident && e.Kind != timeline.KindRevocation {
		score = 1
	}
	if before < -changesLag || before > changesSpan || additions.MatchString(e.Text) {
		return 0
	}
	score /= 1 + math.Abs(before.Seconds())/30
	concerns := func(node string) bool { return slices.Contains(e.Sources, node) || mentions(e.Text, node) }
	switch {
	case slices.ContainsFunc(s.nodes, concerns):
		score *= 2
	case len(s.nodes) > 0 && !slices.Contains(e.Sources, sharedSource):
		score /= 4
	}
	for _, m := range subjects.FindAllStringSubmatch(e.Text, -1) {
		if strings.Contains(s.text, m[1]+".") && m[1] != "" || m[2] != "" && strings.Contains(s.text, strings.ReplaceAll(strings.TrimSuffix(m[2], "s"), "_", " ")) {
			return 8 * score
		}
	}
	if words := strings.Fields(e.Text); e.Kind == timeline.KindToken && mentions(s.text, words[min(2, len(words)-1)]) {
		return 8 * score
	}
	isKnob := e.Kind == timeline.KindKnob && !strings.Contains(e.Text, "the item ")
	if before > changesNear || s.explained && (isKnob || before > changesLag) || isKnob && observingKnobs.MatchString(e.Text) {
		return 0
	}
	return score
}
