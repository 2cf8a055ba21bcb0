package why

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// arrivesLate: messages were old when they reached the node, all of them a little or some a lot.
func (f *facts) arrivesLate() float64 {
	t := f.w.Transit
	if t == nil {
		return 0
	}
	return max(ramp(t.MeanSeconds, 0.05, 0.25), ramp(t.MaxSeconds, 0.2, 0.8))
}

// cutOff: nothing arrives, and the node cannot reach the user's owner.
func (f *facts) cutOff() float64 {
	if f.w.Offered == 0 && slices.Contains(f.w.Unreachable, f.w.Owner) {
		return 0.7
	}
	return 0
}

// inStore: stored messages do not reach the node.
func (f *facts) inStore() float64 { return ramp(float64(f.e.Stored), 0, 1) }

func (f *facts) storedText() string {
	return "this node has not received " + units.Plural(f.e.Stored, "stored message") + " for this user"
}

func (f *facts) delay() *pushdapi.Delay {
	if t := f.w.Transit; t != nil && t.Delay != nil {
		return t.Delay
	}
	return &pushdapi.Delay{Stage: pushdapi.StageLink}
}

// fleet judges the way to this node. A node that is late itself also takes messages from its
// links late, so that counts against the fleet.
func (f *facts) fleet() Candidate {
	if f.inStore() > 0 {
		return Candidate{Kind: Fleet, Cause: pushdapi.StageStore, Score: 1 - 0.5*f.late(), Evidence: []string{f.storedText()}}
	}
	if f.cutOff() > 0 {
		return Candidate{Kind: Fleet, Cause: Unreachable, Score: f.cutOff(), Evidence: []string{"no response from " + f.w.Owner + ", the node that routes this user's messages"}}
	}
	t := f.w.Transit
	ownDelay := max(f.w.Loop.Late.Max, f.w.Process.StandstillSeconds)
	c := Candidate{Kind: Fleet, Cause: f.delay().Stage, Score: f.arrivesLate() * (1 - ramp(ownDelay/max(t.MaxSeconds, 0.001), 0.3, 0.7))}
	c.Evidence = []string{fmt.Sprintf("%s were %s old on average when they reached this node, and up to %s",
		units.Plural(t.Messages, "message"), units.Seconds(t.MeanSeconds), units.Seconds(t.MaxSeconds))}
	return c
}

func (f *facts) fleetSentence() string {
	if f.inStore() > 0 {
		return "Messages wait in the message store: " + f.storedText() + "."
	}
	if f.cutOff() > 0 {
		return fmt.Sprintf("No message arrived in %s, and this node cannot reach %s, which routes this user's messages. Messages are lost as long as other nodes can still reach that node.", f.time(), f.w.Owner)
	}
	t, where := f.w.Transit, "in transit to this node"
	if t.Delay != nil {
		where = t.Delay.Where()
	}
	return fmt.Sprintf("Messages are delayed before they reach this node, by %s on average and up to %s. They wait %s.",
		units.Seconds(t.MeanSeconds), units.Seconds(t.MaxSeconds), where)
}

// unreachableNote is for a connection that nothing holds back.
func (f *facts) unreachableNote() string {
	if len(f.w.Unreachable) == 0 {
		return ""
	}
	return " However, this node cannot reach " + strings.Join(f.w.Unreachable, ", ") + ", so messages routed that way may be lost."
}

func (f *facts) fleetHints() []pushdapi.Hint {
	if f.inStore() > 0 || f.delay().Stage == pushdapi.StageStore {
		return []pushdapi.Hint{{What: "see the store", Command: "pushctl store"}}
	}
	return []pushdapi.Hint{{What: "see nodes and links", Command: "pushctl status"}}
}
