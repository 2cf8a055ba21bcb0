package table

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// Trail is the events of all nodes in one order.
type Trail struct {
	Events          []pushdapi.HistoryEvent `json:"events"`
	Nodes           []pushdapi.NodeHistory  `json:"nodes"` // without their events
	UnansweredNodes []string                `json:"unanswered_nodes,omitempty"`
	AcksSkipped     int                     `json:"acks_skipped,omitempty"` // receivers whose acknowledgement was not looked up
}

// AckLookupsMax is the number of receivers whose acknowledgement pushctl message looks up.
const AckLookupsMax = 8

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

// MessageReport is the result of pushctl message.
type MessageReport struct {
	ID       string    `json:"id"`
	Outcomes []Outcome `json:"outcomes"`
	*Trail
}

// Outcome is the event that says most about one receiver. Without User and Group, that is everybody.
type Outcome struct {
	User    string `json:"user,omitempty"`
	Group   string `json:"group,omitempty"`
	Outcome string `json:"outcome"` // as pushdapi.HistoryEvent.Event
	Reason  string `json:"reason,omitempty"`
	Count   uint64 `json:"count,omitempty"`   // connections that a message to many was queued for
	Dropped uint64 `json:"dropped,omitempty"` // connections that dropped a message to many
}

// weight ranks events by how much they say about a message's end.
func weight(e *pushdapi.HistoryEvent) int {
	switch {
	case e.Event != pushdapi.EventDropped:
	case e.Reason == push.DropDuplicate.String(): // the first copy counts
		return 3
	case e.Seq != 0 && e.Reason != push.DropTTL.String(): // the store still has the message
		return 0
	}
	return slices.Index([]string{pushdapi.EventPublished, pushdapi.EventForwarded, pushdapi.EventPending, "duplicate", pushdapi.EventAbsent,
		pushdapi.EventMaybeDropped, pushdapi.EventQueued, pushdapi.EventKept, pushdapi.EventStored, pushdapi.EventDropped,
		pushdapi.EventWritten, pushdapi.EventParked, pushdapi.EventAcked}, e.Event)
}

// Conclude finds the outcome for each user and group that a message was published to.
func Conclude(id string, t *Trail) *MessageReport {
	r := &MessageReport{ID: id, Outcomes: []Outcome{}, Trail: t}
	places, weights := map[[2]string]int{}, map[[2]string]int{}
	for i := range t.Events {
		e := &t.Events[i]
		// A drop of a broadcast names its receiver, like that of a message to the user.
		many := e.Group != "" || e.User == "" || e.Event == pushdapi.EventDropped && t.broadcast()
		key := [2]string{e.User, ""}
		if many && e.Event != pushdapi.EventParked {
			key = [2]string{"", e.Group}
		}
		at, known := places[key]
		if !known {
			at, places[key], weights[key] = len(r.Outcomes), len(r.Outcomes), -1
			r.Outcomes = append(r.Outcomes, Outcome{User: key[0], Group: key[1]})
		}
		o := &r.Outcomes[at]
		w := weight(e)
		switch {
		case key[0] != "":
		case e.Event == pushdapi.EventQueued:
			o.Count += e.Count
			w = weight(&pushdapi.HistoryEvent{Event: pushdapi.EventWritten}) // no later step is recorded
		case e.Event == pushdapi.EventDropped && (e.Conn != "" || e.Count > 0):
			o.Dropped += cmp.Or(e.Count, 1)
		}
		if w >= weights[key] {
			weights[key], o.Outcome, o.Reason = w, e.Event, e.Reason
		}
	}
	return r
}

func (t *Trail) broadcast() bool {
	return len(t.Events) > 0 && t.Events[0].User+t.Events[0].Group == ""
}
