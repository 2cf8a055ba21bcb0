package table

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Trail is the events of all nodes in one order.
type Trail struct {
	Events          []pushdapi.HistoryEvent `json:"events"`
	Nodes           []pushdapi.NodeHistory  `json:"nodes"` // without their events
	UnansweredNodes []string                `json:"unanswered_nodes,omitempty"`
	AcksSkipped     int                     `json:"acks_skipped,omitempty"` // receivers whose acknowledgement was not looked up
}

// LookupsMax is the number of receivers whose acknowledgement, or whose stored message, pushctl message looks up.
const LookupsMax = 8

// MergeEvents joins responses that may cover the same nodes. silent are the nodes that pushctl could not ask.
func MergeEvents(answers []*pushdapi.FleetHistory, silent []string) *Trail {
	byNode := map[string]pushdapi.NodeHistory{}
	for _, a := range answers {
		silent = append(silent, a.UnansweredNodes...)
		for _, n := range a.Nodes {
			byNode[n.Node] = n
		}
	}
	t := &Trail{Events: []pushdapi.HistoryEvent{}}
	for _, name := range slices.Sorted(maps.Keys(byNode)) {
		n := byNode[name]
		t.Events, n.Events = append(t.Events, n.Events...), nil
		t.Nodes = append(t.Nodes, n)
	}
	pushdapi.SortEvents(t.Events)
	slices.Sort(silent)
	t.UnansweredNodes = slices.DeleteFunc(slices.Compact(silent), func(name string) bool { return byNode[name].Node != "" })
	return t
}

// Off returns the nodes that keep no history.
func (t *Trail) Off() (nodes []string) {
	for _, n := range t.Nodes {
		if n.Off {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}

// AwaitingAck returns an event for each user who has a stored message that was not parked.
// A later acknowledgement would cover a parked message too.
func (t *Trail) AwaitingAck() (stored []pushdapi.HistoryEvent) {
	for _, e := range t.Events {
		same := func(o pushdapi.HistoryEvent) bool { return o.User == e.User && o.Seq == e.Seq }
		givenUp := func(o pushdapi.HistoryEvent) bool {
			return same(o) && (o.Event == pushdapi.EventParked || o.Reason == push.DropTTL.String())
		}
		if e.Event == pushdapi.EventWritten && e.Seq != 0 && !slices.ContainsFunc(stored, same) && !slices.ContainsFunc(t.Events, givenUp) {
			stored = append(stored, e)
		}
	}
	return stored
}

// beganAfter returns the nodes whose history has lost the successes up to a time: they were started later, or have evicted them.
func (t *Trail) beganAfter(at time.Time) (nodes []string) {
	for _, n := range t.Nodes {
		if n.Since.After(at) {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}

// blindAt returns the nodes that may have delivered a message of that time without a record in the trail.
func (t *Trail) blindAt(at time.Time) []string {
	return slices.Sorted(slices.Values(slices.Concat(t.beganAfter(at), t.Off(), t.UnansweredNodes)))
}
