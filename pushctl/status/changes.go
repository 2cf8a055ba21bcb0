package status

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

const (
	changesSpan    = 10 * time.Minute
	changesTimeout = time.Second // a slow history must not hold up the problems
	changesPerKind = 3           // so that many restarts cannot hide one knob
)

// recentChanges omits the histories that cannot be read.
func recentChanges(ctx context.Context, o *app.Options, survey *app.Survey, v *health.View) []timeline.Entry {
	ctx, cancel := context.WithTimeout(ctx, changesTimeout)
	defer cancel()
	since := v.Now.Add(-changesSpan)
	return latestChanges(timeline.Merge(readHistories(ctx, o, survey, v, since).sources), since)
}

// latestChanges omits the events that are mostly effects, such as elections.
func latestChanges(events []timeline.Entry, since time.Time) (latest []timeline.Entry) {
	causes := []string{timeline.KindKnob, timeline.KindToken, timeline.KindDrain, timeline.KindNode, timeline.KindUpgrade, timeline.KindCertificate, timeline.KindClock}
	count := map[string]int{}
	for _, e := range slices.Backward(events) {
		if e.At.After(since) && count[e.Kind] < changesPerKind && (e.By != "" || slices.Contains(causes, e.Kind)) {
			count[e.Kind]++
			latest = append(latest, e)
		}
	}
	slices.Reverse(latest)
	return latest
}
