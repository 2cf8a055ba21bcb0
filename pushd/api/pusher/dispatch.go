package pusher

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

const (
	gatherPause  = 50 * time.Millisecond  // after a batch that was not full
	failurePause = 250 * time.Millisecond // spares a failing back end the events of all other channels at once
)

func (w *Webhooks) queueOf(app string) *queue {
	q := w.queues[app]
	if q == nil {
		q = &queue{app: app, sender: webhook.NewSender(w.Transport, parallelMax), lanes: map[pusher.Channel]*lane{}}
		q.Queue = webhook.NewQueue(w.ctx, &w.mu, func() (func(), time.Duration) { return w.nextRequest(q), 0 }, w.Log)
		q.SetState(w.state)
		w.queues[app] = q
	}
	return q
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
	if !q.Fits(len(text), limit) {
		q.Dropped[events.DropFull]++
		return
	}
	q.push(&queued{channel: e.Channel, text: text, at: time.Now()})
	q.Dispatch()
}

// nextRequest is the webhook.Order of an application.
func (w *Webhooks) nextRequest(q *queue) (send func()) {
	if q.pauses > 0 && q.State() != webhook.Closing {
		return nil
	}
	app := w.Apps.ByName(q.app)
	most := 1
	if app != nil && app.WebhookBatch {
		most = batchEvents
	}
	b := q.next(most)
	if b == nil {
		return nil
	}
	if !b.isRetry && !b.full(most) {
		q.pause(gatherPause)
	}
	return func() { w.send(q, app, b) }
}

func (q *queue) pause(d time.Duration) {
	q.pauses++
	q.After(d, func() { q.pauses-- })
}

// send makes one request. app is nil if the application has been removed.
func (w *Webhooks) send(q *queue, app *pusher.App, b *batch) {
	failure := &webhook.Failure{Text: "the application no longer has a webhook_url", Refused: true}
	to := q.app
	if app != nil && app.WebhookURL != "" {
		to = redact.Webhook(app.WebhookURL)
		if w.AwaitBackup != nil {
			w.AwaitBackup(w.ctx)
		}
		failure = q.sender.Post(w.ctx, requestFor(app, b.events))
	}
	if failure != nil {
		q.sender.Disconnect()
	}
	q.Report(to, failure)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settle(q, b, failure)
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
			q.After(pause, func() { q.due = append(q.due, l) })
		}
	}
	q.After(failurePause, func() { q.release(b) })
	if failure.After > 0 {
		q.pause(failure.After)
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
