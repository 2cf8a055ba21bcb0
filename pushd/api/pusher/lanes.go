package pusher

import (
	"container/list"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// Limits of one application's requests.
const (
	parallelMax = 16
	retriesMax  = parallelMax / 2 // so that failing channels leave requests for the others
	batchEvents = 100
	batchBytes  = 64 << 10 // a batch takes no further event beyond this size
)

// queued is an event that the back end has not accepted yet.
type queued struct {
	channel pusher.Channel
	text    []byte
	at      time.Time
	element *list.Element // in queue.all
}

// lane is the events of one channel. It is in at most one request at a time, which keeps their order.
type lane struct {
	events  []*queued
	sending int           // events at the front that are in the current request
	retry   webhook.Retry // of the first event
}

// queue holds the events of one application, in the order that the Pusher protocol promises. Webhooks.mu guards it.
type queue struct {
	*webhook.Queue
	app    string
	sender *webhook.Sender
	all    list.List // of *queued, oldest first
	lanes  map[pusher.Channel]*lane

	ready, due        []*lane // that wait for their first attempt, and for a retry whose pause is over
	running, retrying int     // requests
	pauses            int     // no request starts unless it is 0
}

// batch is the events of one request.
type batch struct {
	lanes   []*lane
	events  []*queued
	bytes   int
	isRetry bool
}

func (b *batch) full(most int) bool { return len(b.events) == most || b.bytes >= batchBytes }

// take adds the first lane of a list to the batch, with as many events as fit.
func (b *batch) take(from *[]*lane, most int) {
	l := (*from)[0]
	(*from)[0] = nil
	*from = (*from)[1:]
	b.lanes = append(b.lanes, l)
	for l.sending = 0; l.sending < len(l.events) && !b.full(most); l.sending++ {
		b.events = append(b.events, l.events[l.sending])
		b.bytes += len(l.events[l.sending].text)
	}
}

func (q *queue) push(e *queued) {
	l := q.lanes[e.channel]
	if l == nil {
		l = &lane{}
		q.lanes[e.channel] = l
		q.ready = append(q.ready, l)
	}
	l.events = append(l.events, e)
	e.element = q.all.PushBack(e)
	q.Enter(1, len(e.text))
}

// next returns up to most events to send now, or nil. A retry goes alone, so that an event that the back end cannot
// handle does not fail others again.
func (q *queue) next(most int) *batch {
	b := batch{isRetry: len(q.due) > 0 && q.retrying < retriesMax}
	if q.running == parallelMax || !b.isRetry && len(q.ready) == 0 {
		return nil
	}
	q.running++
	if b.isRetry {
		q.retrying++
		q.Retries++
		b.take(&q.due, 1)
		return &b
	}
	for len(q.ready) > 0 && !b.full(most) {
		b.take(&q.ready, most)
	}
	return &b
}

// release frees the request of a batch for other events.
func (q *queue) release(b *batch) {
	q.running--
	if b.isRetry {
		q.retrying--
	}
}

// advance removes the events that a lane has just sent. dropped is the reason, or "" if they were accepted.
func (q *queue) advance(l *lane, dropped string) {
	channel := l.events[0].channel
	for _, e := range l.events[:l.sending] {
		q.all.Remove(e.element)
		q.Settle(1, len(e.text), dropped)
	}
	clear(l.events[:l.sending])
	*l = lane{events: l.events[l.sending:]}
	if len(l.events) == 0 {
		delete(q.lanes, channel)
	} else {
		q.ready = append(q.ready, l)
	}
}
