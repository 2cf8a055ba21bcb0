package pusher

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/redact"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// Limits of requests and their retries.
const (
	batchEvents = 100
	batchBytes  = 64 << 10 // a batch takes no further event beyond this size
	lookAhead   = 4096     // events that next examines, under a lock that the event loops take
	retryFor    = 5 * time.Minute
	retryFirst  = time.Second
	retryMax    = 30 * time.Second
)

// queued is an event that the back end has not accepted yet.
type queued struct {
	channel pusher.Channel
	text    []byte
	at      time.Time
	retryAt time.Time // zero until a request with it has failed
}

// queue holds the events of one application. An event that fails holds back only the later events of its
// channel. Webhooks.mu guards it.
type queue struct {
	app     string
	signal  chan struct{}
	began   time.Time
	events  []*queued
	totals  pushdapi.Events
	windows decay.Windows
}

func (w *Webhooks) queueOf(app string) *queue {
	q := w.queues[app]
	if q == nil {
		q = &queue{app: app, signal: make(chan struct{}, 1), began: time.Now(), totals: pushdapi.Events{DroppedBy: map[string]uint64{}}}
		if w.queues[app] = q; w.state != preparing && w.state != closing && w.ctx.Err() == nil {
			w.startSender(q)
		}
	}
	return q
}

// add leaves half of the queue to the events about occupancy, from which a back end keeps state.
func (w *Webhooks) add(app *pusher.App, e pusher.HookEvent) {
	if !app.Wants(e.Name) {
		return
	}
	text, _ := json.Marshal(e) // strings
	q, limit := w.queueOf(app.Name), w.BytesMax()
	if e.Name == pusher.HookClientEvent || e.Name == pusher.HookCacheMiss {
		limit /= 2
	}
	if q.totals.Bytes+int64(len(text)) > limit {
		q.totals.DroppedBy[events.DropFull]++
		return
	}
	q.push(&queued{channel: e.Channel, text: text, at: time.Now()})
}

func (q *queue) push(e *queued) {
	q.events, q.totals.Bytes = append(q.events, e), q.totals.Bytes+int64(len(e.text))
	q.count(1, 0)
	q.wake()
}

func (q *queue) wake() {
	select {
	case q.signal <- struct{}{}:
	default:
	}
}

// count updates the windows after events has changed.
func (q *queue) count(in, out int) {
	now := len(q.events)
	q.windows.Add(uint32(time.Since(q.began).Milliseconds())+1, uint32(in), uint32(out), 0, uint32(now-in+out), uint32(now))
}

// next returns up to most events to send now. A retry goes alone, so that an event that the back end cannot
// handle does not fail others for long.
func (q *queue) next(most int) (batch []*queued) {
	blocked, size, now := map[pusher.Channel]bool{}, 0, time.Now()
	for _, e := range q.events[:min(len(q.events), lookAhead)] {
		switch {
		case blocked[e.channel]:
		case e.retryAt.IsZero():
			if batch, size = append(batch, e), size+len(e.text); len(batch) == most || size >= batchBytes {
				return batch
			}
		case e.retryAt.After(now):
			blocked[e.channel] = true
		case batch == nil:
			q.totals.Retries++
			return []*queued{e}
		default:
			return batch
		}
	}
	return batch
}

// settle records the outcome of a request: failure is "" if the back end has accepted it.
func (q *queue) settle(batch []*queued, failure string) {
	q.totals.Failing = failure
	for _, e := range batch {
		switch age := time.Since(e.at); {
		case failure == "":
			q.totals.Sent++
			q.remove(e)
		case age >= retryFor:
			q.totals.DroppedBy[events.DropRefused]++
			q.remove(e)
		default:
			e.retryAt = time.Now().Add(min(max(age, retryFirst), retryMax)) // the pauses double
		}
	}
}

func (q *queue) remove(e *queued) {
	i := slices.Index(q.events, e)
	copy(q.events[1:], q.events[:i]) // cheap near the front
	q.events[0], q.events = nil, q.events[1:]
	q.totals.Bytes -= int64(len(e.text))
	q.count(0, 1)
}

func (q *queue) figures(url string) *pushdapi.Events {
	q.count(0, 0)
	windows := func(v [3]float32) pushdapi.Windows {
		return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
	}
	f := q.totals
	f.To, f.Queued, f.DroppedBy = redact.URL(url), int64(len(q.events)), maps.Clone(f.DroppedBy)
	f.In, f.Out, f.Level, f.Peak = windows(q.windows.In), windows(q.windows.Out), windows(q.windows.Level), windows(q.windows.Peak)
	if len(q.events) > 0 {
		f.WaitSeconds = time.Since(q.events[0].at).Seconds()
	} else {
		f.Failing = ""
	}
	return &f
}
