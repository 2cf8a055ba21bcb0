package why

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// arrivesLate: messages were old when they reached the node, all of them a little or some a lot.
func (f *facts) arrivesLate() float64 {
	t := f.w.Transit
	if t == nil {
		return 0
	}
	return max(ramp(t.MeanSeconds, 0.05, 0.25), ramp(t.MaxSeconds, 0.2, 0.8))
}

func (f *facts) delay() *pushdapi.Delay {
	if d := f.w.Transit.Delay; d != nil {
		return d
	}
	return &pushdapi.Delay{Stage: pushdapi.StageLink}
}

// fleet judges the way to this node. A node that is late itself also takes messages from its
// links late, so that counts against the fleet.
func (f *facts) fleet() Candidate {
	t := f.w.Transit
	ownDelay := max(f.w.Loop.Late.Max, f.w.Process.StandstillSeconds)
	c := Candidate{Kind: Fleet, Cause: f.delay().Stage, Score: f.arrivesLate() * (1 - ramp(ownDelay/max(t.MaxSeconds, 0.001), 0.3, 0.7))}
	c.Evidence = []string{fmt.Sprintf("%s were %s old on average when they reached this node, and up to %s",
		units.Plural(t.Messages, "message"), units.Seconds(t.MeanSeconds), units.Seconds(t.MaxSeconds))}
	return c
}

func (f *facts) fleetSentence() string {
	t, where := f.w.Transit, "on their way here"
	if t.Delay != nil {
		where = t.Delay.Where()
	}
	return fmt.Sprintf("Messages are late before they reach this node, by %s on average and up to %s. They wait %s.",
		units.Seconds(t.MeanSeconds), units.Seconds(t.MaxSeconds), where)
}

func (f *facts) fleetHints() []pushdapi.Hint {
	if f.delay().Stage == pushdapi.StageStore {
		return []pushdapi.Hint{{What: "see the store", Command: "pushctl store"}}
	}
	return []pushdapi.Hint{{What: "see nodes and links", Command: "pushctl status"}}
}
