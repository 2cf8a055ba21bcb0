package table

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

// MessageReport is the result of pushctl message.
type MessageReport struct {
	ID       string    `json:"id"`
	User     string    `json:"user,omitempty"` // the value of --user
	Outcomes []Outcome `json:"outcomes"`
	// LateNodes are the nodes whose history begins after a publish that has an uncertain outcome.
	LateNodes []string `json:"late_nodes,omitempty"`
	*Trail
}

// Outcome is the event that says most about one publish to one receiver. Without User and Group, the receiver is everybody.
type Outcome struct {
	User    string    `json:"user,omitempty"`
	Group   string    `json:"group,omitempty"`
	At      time.Time `json:"at"`      // of the publish, or else of the first event on record
	Outcome string    `json:"outcome"` // as pushdapi.HistoryEvent.Event
	Reason  string    `json:"reason,omitempty"`
	Seq     uint64    `json:"seq,omitempty"`     // position in the store
	Count   uint64    `json:"count,omitempty"`   // connections that a message to many was queued for
	Dropped uint64    `json:"dropped,omitempty"` // connections that dropped a message to many
	// UnseenNodes make the outcome uncertain: their history could not tell if they had delivered the message.
	UnseenNodes []string `json:"unseen_nodes,omitempty"`
	// InStore says whether the store still has a message with the outcome stored; nil if that is not known.
	InStore *bool `json:"in_store,omitempty"`

	node     string // that accepted the publish
	weight   int    // of the event in Outcome
	repeated bool   // the receiver has several outcomes
}

// weight ranks events by how much they say about a message's end.
func weight(e *pushdapi.HistoryEvent) int {
	event := e.Event
	switch {
	case event != pushdapi.EventDropped:
	case e.Reason == push.DropDuplicate.String():
		event = e.Reason
	case e.Seq != 0 && e.Reason != push.DropTTL.String(): // the store still has the message
		return 0
	case e.Reason == push.DropUnreachable.String(): // another node may have the message
		event = e.Reason
	}
	return slices.Index([]string{pushdapi.EventPublished, pushdapi.EventForwarded, pushdapi.EventPending, "duplicate", pushdapi.EventAbsent,
		pushdapi.EventMaybeDropped, "unreachable", pushdapi.EventQueued, pushdapi.EventKept, pushdapi.EventStored, pushdapi.EventDropped,
		pushdapi.EventWritten, pushdapi.EventParked, pushdapi.EventAcked}, event)
}

// Conclude finds the outcome of each publish to each user and group. user is the filter of the search.
func Conclude(id, user string, t *Trail) *MessageReport {
	r := &MessageReport{ID: id, User: user, Outcomes: []Outcome{}, Trail: t}
	var receivers [][2]string
	events := map[[2]string][]*pushdapi.HistoryEvent{}
	for i := range t.Events {
		e := &t.Events[i]
		// A drop of a broadcast names its receiver, like that of a message to the user.
		many := e.Group != "" || e.User == "" || e.Event == pushdapi.EventDropped && t.broadcast()
		key := [2]string{e.User, ""}
		if many && e.Event != pushdapi.EventParked {
			key = [2]string{"", e.Group}
		}
		if events[key] == nil {
			receivers = append(receivers, key)
		}
		events[key] = append(events[key], e)
	}
	for _, key := range receivers {
		all := t.judge(key[0], key[1], events[key])
		for _, o := range all {
			if o.repeated = len(all) > 1; !o.final() {
				o.UnseenNodes, r.LateNodes = t.blindAt(o.At), append(r.LateNodes, t.beganAfter(o.At)...)
			}
			r.Outcomes = append(r.Outcomes, *o)
		}
	}
	slices.Sort(r.LateNodes)
	r.LateNodes = slices.Compact(r.LateNodes)
	return r
}

// UserUnknown reports whether the search was for a user whom no event names.
func (r *MessageReport) UserUnknown() bool {
	return r.User != "" && !slices.ContainsFunc(r.Events, func(e pushdapi.HistoryEvent) bool { return e.User == r.User })
}

func (t *Trail) broadcast() bool {
	return len(t.Events) > 0 && t.Events[0].User+t.Events[0].Group == ""
}

// judge divides the events of one receiver among the publishes, and returns their outcomes, the oldest first.
func (t *Trail) judge(user, group string, events []*pushdapi.HistoryEvent) []*Outcome {
	begin := func(e *pushdapi.HistoryEvent) *Outcome {
		o := &Outcome{User: user, Group: group, At: e.At, node: e.Node, weight: -1}
		o.add(e)
		return o
	}
	var publishes, duplicates []*Outcome
	var steps, acks []*pushdapi.HistoryEvent
	for _, e := range events {
		switch last := len(publishes) - 1; {
		case e.Event == pushdapi.EventPublished:
			publishes = append(publishes, begin(e))
		case e.Event == pushdapi.EventAcked:
			acks = append(acks, e)
		case e.Reason != push.DropDuplicate.String():
			steps = append(steps, e)
		case last < 0:
			duplicates = append(duplicates, begin(e))
		default: // a duplicate has no further steps, so it must not get those of the first copy
			publishes[last].add(e)
			publishes, duplicates = publishes[:last], append(duplicates, publishes[last])
		}
	}
	for _, e := range steps {
		if e.Event == pushdapi.EventForwarded && slices.ContainsFunc(duplicates, func(o *Outcome) bool { return o.At.Equal(e.At) }) {
			continue
		}
		if o := t.publishOf(e, publishes); o != nil {
			o.add(e)
		} else {
			publishes = slices.Insert(publishes, 0, begin(e))
		}
	}
	for _, o := range publishes {
		if o.Outcome == pushdapi.EventWritten && o.Seq != 0 && slices.ContainsFunc(acks, func(e *pushdapi.HistoryEvent) bool { return e.Seq >= o.Seq }) {
			o.Outcome = pushdapi.EventAcked
		}
	}
	publishes = append(publishes, duplicates...)
	slices.SortStableFunc(publishes, func(a, b *Outcome) int { return a.At.Compare(b.At) })
	return publishes
}

// publishOf returns the publish that a step belongs to, or nil if that publish is no longer on record.
// Only steps of stored messages identify their publish. Any other step belongs to the last publish
// before it, allowing for the difference between the clocks of two nodes.
func (t *Trail) publishOf(e *pushdapi.HistoryEvent, publishes []*Outcome) *Outcome {
	if e.Seq != 0 {
		if i := slices.IndexFunc(publishes, func(o *Outcome) bool { return o.Seq == e.Seq }); i >= 0 && e.Event != pushdapi.EventStored {
			return publishes[i]
		}
	}
	var before, after *Outcome
	for _, o := range publishes {
		if !o.At.After(e.At) {
			before = o
		} else if after == nil {
			after = o
		}
	}
	switch {
	case after == nil || after.node == e.Node:
	case before != nil && e.At.Sub(before.At) <= health.SkewMax:
	case after.At.Sub(e.At) <= health.SkewMax, before == nil && t.blindAt(e.At) == nil:
		return after
	}
	return before
}

func (o *Outcome) add(e *pushdapi.HistoryEvent) {
	w := weight(e)
	switch {
	case o.User != "":
	case e.Event == pushdapi.EventQueued:
		o.Count += e.Count
		w = weight(&pushdapi.HistoryEvent{Event: pushdapi.EventWritten}) // no later step is recorded
	case e.Event == pushdapi.EventDropped && (e.Conn != "" || e.Count > 0):
		o.Dropped += cmp.Or(e.Count, 1)
	}
	if o.Seq = cmp.Or(o.Seq, e.Seq); w >= o.weight {
		o.weight, o.Outcome, o.Reason = w, e.Event, e.Reason
	}
}

// final reports whether no event of another node could change the outcome.
func (o *Outcome) final() bool {
	return o.Outcome == pushdapi.EventAcked || o.Outcome == pushdapi.EventWritten && o.Seq == 0 || o.Reason == push.DropDuplicate.String()
}
