package experiment

import (
	"cmp"
	"math"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// ofReceipts are the metrics that the drivers' clients count.
func ofReceipts() map[string]func(drive.Receipt) uint64 {
	return map[string]func(drive.Receipt) uint64{
		verdict.Received: func(r drive.Receipt) uint64 { return r.Received },
		verdict.Timely:   func(r drive.Receipt) uint64 { return r.Timely },
	}
}

// receipts lists the seconds of a metric of ofReceipts on a shadow. All shadows use the times of one driver, so that
// a window holds the same messages on each. With alternating windows, production's deliveries stand for the input.
func (e *experiment) receipts(s *side, count func(drive.Receipt) uint64) (out []timed) {
	if s.driver == nil {
		return nil
	}
	begin := e.to.driver.Receipts().Begin.Sub(e.begin).Seconds()
	for i, r := range s.driver.Receipts().Seconds {
		owed := r.Received
		if e.control == nil {
			owed = r.Production
		}
		out = append(out, timed{begin + float64(i), amount{float64(count(r)), float64(owed)}})
	}
	return out
}

// handled lists the seconds of verdict.Handled on a shadow.
func (e *experiment) handled(s *side) []timed {
	out := e.receipts(s, func(r drive.Receipt) uint64 { return r.AgeMicros })
	for i, read := range e.receipts(s, func(r drive.Receipt) uint64 { return r.Received })[:len(out)] { // the list only grows
		out[i].amount = amount{out[i].num / 1e6, read.num}
	}
	return out
}

// compareDrivers adds to a verdict's input what the drivers' books say about a tried shadow.
func (e *experiment) compareDrivers(in *verdict.Input, tried *side) {
	counts := tried.driver.Counts()
	conns := float64(max(e.tapConns(), 1))
	if e.control == nil {
		in.LostConns = float64(counts.Failed+counts.Lost) / conns
		return
	}
	control := e.control.driver.Counts()
	in.Unshared = math.Abs(float64(counts.Torn)-float64(control.Torn)) / conns
	in.RefusesMore = exceeds(refusedPublishes(&control), refusedPublishes(&counts))
	in.Cause = cause(&control, &counts, e.control.state().last, tried.state().last)
	in.HeldBack = in.Cause == heldBack
}

const heldBack = "the node holds the messages back"

// exceeds reports whether a count is clearly larger than another.
func exceeds(before, after uint64) bool { return after > before+before/4+1 }

func refusedPublishes(c *drive.Counts) uint64 {
	by := c.Dropped[teewire.KindPublish.String()]
	return by[drive.DropRefused] + by[drive.DropLost]
}

// cause says what the tried shadow did clearly more often than the control. It only explains a verdict.
func cause(control, tried *drive.Counts, controlNode, triedNode *pushdapi.Stats) string {
	switch {
	case exceeds(control.Failed, tried.Failed):
		return "their connections are refused"
	case exceeds(control.Lost, tried.Lost):
		return "their connections are closed"
	case exceeds(refusedPublishes(control), refusedPublishes(tried)):
		return "publishes are refused"
	case controlNode.Service == nil || triedNode.Service == nil:
		return ""
	}
	before, after := serviceOf(controlNode), serviceOf(triedNode)
	reason, most := "", uint64(0)
	for name, n := range after.LostBy {
		if exceeds(before.LostBy[name], n) && n-before.LostBy[name] > most {
			reason, most = name, n-before.LostBy[name]
		}
	}
	waiting := func(t *pushdapi.ServiceTotals) uint64 { return t.Owed - min(t.Owed, t.Delivered+t.Lost()) }
	if exceeds(waiting(before), waiting(after)) && waiting(after)-waiting(before) > most {
		return heldBack
	}
	words := map[string]string{
		pushdapi.LostInGap:         "messages are not replayed after a reconnect",
		pushdapi.LostUnsubscribed:  "their subscriptions are refused",
		push.DropOverflow.String(): "their queues overflow",
	}
	if reason == "" {
		return ""
	}
	return cmp.Or(words[reason], "the node drops them with the reason "+reason)
}
