package health

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

const (
	problemTrafficChanged = "traffic_changed"

	usualPeriods   = 60 // of one window each, which must all be normal before a change counts
	changedPeriods = 2
	steadyRateMin  = 5 // published messages per second
	briefPeriods   = 2 // of normal traffic, which suffice if clients no longer get the published messages

	// TrendLength is the history that Monitor.Restore can use.
	TrendLength = 2 * usualPeriods * window
)

// traffic holds the message rates of one window.
type traffic struct {
	published, delivered, absent, duplicate float64
	connections                             int64 // at its end
}

func (t traffic) normal() bool {
	return t.published >= steadyRateMin && t.absent+t.duplicate < t.published/2
}

// fault describes traffic that serves almost nobody. A node that still delivers has not stopped:
// its publishers may have moved to another node.
func (t traffic) fault() string {
	switch {
	case t.published == 0:
		return when(t.delivered == 0, "no messages are published or delivered; check the back end")
	case t.absent > 0.95*t.published:
		return "nearly all messages are for absent users; check the user names that the back end sends"
	case t.duplicate > 0.95*t.published:
		return "nearly all messages are duplicates; check the message IDs that the back end sends"
	}
	return ""
}

// missesClientsOf reports whether publishing continues, but deliveries to many clients have stopped.
func (t traffic) missesClientsOf(usual traffic) bool {
	return t.published >= steadyRateMin && max(t.connections, usual.connections) >= affectedMin && t.delivered < usual.delivered/10
}

// trend is the recent traffic of a node, the oldest first. A change that outlasts it is the new normal.
type trend []traffic

func (t *trend) add(s, before *pushdapi.Stats) {
	*t = append((*t)[max(0, len(*t)-2*usualPeriods):], traffic{
		connections: s.Connections.Total,
		published:   rate(s.Totals.Published, before.Totals.Published, s, before),
		delivered:   rate(s.Totals.Delivered, before.Totals.Delivered, s, before),
		absent:      rate(s.Totals.Absent, before.Totals.Absent, s, before),
		duplicate:   rate(s.DroppedBy["duplicate"], before.DroppedBy["duplicate"], s, before),
	})
}

// change returns a message if steady traffic has turned faulty.
func (t trend) change() string {
	start := len(t)
	for start > 0 && t[start-1].fault() != "" {
		start--
	}
	end := start - 1 // the window in which the change began is mixed
	if len(t)-start < changedPeriods || end < briefPeriods {
		return ""
	}
	needed := usualPeriods
	if len(t)-start < usualPeriods && t[len(t)-1].missesClientsOf(t[end-1]) {
		needed = briefPeriods
	}
	if end < needed || slices.ContainsFunc(t[end-needed:end], func(p traffic) bool { return !p.normal() }) {
		return ""
	}
	if usual, now := t[end-1].connections, t[len(t)-1].connections; usual >= affectedMin && now < usual/2 {
		return fmt.Sprintf("connections fell from %s to %s, and messages no longer reach anybody; check the way to the node with pushctl check URL", units.Count(usual), units.Count(now))
	}
	return fmt.Sprintf("after steady traffic of %s, %s", units.Rate(t[end-1].published), t[len(t)-1].fault())
}
