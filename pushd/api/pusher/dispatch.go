package pusher

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/redact"
	"github.com/pushfleet/pushfleet/internal/webhook"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

const (
	gatherPause  = 50 * time.Millisecond  // after a batch that was not full
	failurePause = 250 * time.Millisecond // spares a failing back end the events of all other channels at once
)

func (w *Webhooks) queueOf(app string) *queue {
	if w.queues[app] == nil {
		w.queues[app] = &queue{app: app, sender: webhook.NewSender(w.Transport, parallelMax), stats: webhook.NewStats(), lanes: map[pusher.Channel]*lane{}}
	}
	return w.queues[app]
}

// add leaves half of the queue to the events about occupancy, from which a back end keeps state.
func (w *Webhooks) add(app *pusher.App, e pusher.HookEvent) {
	if !app.Wants(e.Name) {
		return
	}
	text, _ := json.Marshal(e) // strings and a number
	q, limit := w.queueOf(app.Name), w.BytesMax()
	if e.Name == pusher.HookClientEvent || e.Name == pusher.HookCacheMiss || e.Name == pusher.HookCount {
		limit /= 2
	}
	if q.stats.Bytes+int64(len(text)) > limit {
		q.stats.Dropped[events.DropFull]++
		return
	}
	q.push(&queued{channel: e.Channel, text: text, at: time.Now()})
	w.dispatch(q)
}

// dispatch starts as many requests as the queue allows. The caller holds the lock.
func (w *Webhooks) dispatch(q *queue) {
	app := w.Apps.ByName(q.app)
	most := 1
	if app != nil && app.WebhookBatch {
		most = batchEvents
	}
	for w.ctx.Err() == nil && (w.state == serving && q.pauses == 0 || w.state == closing) {
		b := q.next(most)
		if b == nil {
			return
		}
		w.requests++
		go w.send(q, app, b) // ended by the sender's timeout, Close or Leave
		if !b.isRetry && !b.full(most) {
			w.pause(q, gatherPause)
		}
	}
}

// after runs f under the lock once d has passed, and then continues with the queue.
func (w *Webhooks) after(q *queue, d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		f()
		w.dispatch(q)
	})
}

func (w *Webhooks) pause(q *queue, d time.Duration) {
	q.pauses++
	w.after(q, d, func() { q.pauses-- })
}

// send makes one request. app is nil if the application has been removed.
func (w *Webhooks) send(q *queue, app *pusher.App, b *batch) {
	failure := &webhook.Failure{Text: "the application no longer has a webhook_url", Refused: true}
	to := q.app
	if app != nil && app.WebhookURL != "" {
		to = redact.URL(app.WebhookURL)
		failure = q.sender.Post(w.ctx, requestFor(app, b.events))
	}
	if failure != nil {
		q.sender.Disconnect()
	}
	w.mu.Lock()
	changed := w.ctx.Err() == nil && q.stats.Observe(failure)
	w.settle(q, b, failure)
	w.dispatch(q)
	w.requests--
	w.idle.Broadcast()
	w.mu.Unlock()
	if changed {
		webhook.LogChange(w.Log, to, failure)
	}
}

// settle removes the events of a request, or schedules their retries.
func (w *Webhooks) settle(q *queue, b *batch, failure *webhook.Failure) {
	if failure == nil {
		for _, l := range b.lanes {
			q.advance(l, "")
		}
		q.release(b)
		return
	}
	for _, l := range b.lanes {
		pause, giveUp := l.retry.Failed(failure, w.RetryMax())
		if giveUp {
			q.advance(l, events.DropRefused)
		} else {
			w.after(q, pause, func() { q.due = append(q.due, l) })
		}
	}
	w.after(q, failurePause, func() { q.release(b) })
	if failure.After > 0 {
		w.pause(q, failure.After)
	}
}

// awaitRequests returns when no request is running. The caller holds the lock.
func (w *Webhooks) awaitRequests() {
	for w.requests > 0 {
		w.idle.Wait()
	}
}

func requestFor(app *pusher.App, events []*queued) webhook.Request {
	var texts [][]byte
	for _, e := range events {
		texts = append(texts, e.text)
	}
	body := fmt.Appendf(nil, `{"time_ms":%d,"events":[%s]}`, events[0].at.UnixMilli(), bytes.Join(texts, []byte(",")))
	signature := http.Header{"X-Pusher-Key": {app.Key}, "X-Pusher-Signature": {pusher.Sign(app.Secrets[0], string(body))}}
	return webhook.Request{URL: app.WebhookURL, Headers: app.WebhookHeaders, Signature: signature, Body: body}
}
