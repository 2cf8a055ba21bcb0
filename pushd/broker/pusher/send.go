package pusher

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

const (
	requestTimeout = 10 * time.Second
	failurePause   = 100 * time.Millisecond // spares a failing back end the events of all other channels at once
	responseMax    = 64 << 10               // bytes that are read so that the connection can be used again
)

func (w *Webhooks) startSender(q *queue) {
	w.running.Go(func() { // ended by Close or Leave
		for w.ctx.Err() == nil && w.sendNext(q) {
		}
	})
}

// sendNext sends one request, or waits until there may be one. It returns false when the sender is done.
func (w *Webhooks) sendNext(q *queue) bool {
	app := w.Apps.ByName(q.app)
	var batch []*queued
	w.mu.Lock()
	state, waiting := w.state, len(q.events) > 0
	switch {
	case state == held:
	case app != nil && app.WebhookBatch:
		batch = q.next(batchEvents)
	default:
		batch = q.next(1)
	}
	w.mu.Unlock()
	switch {
	case len(batch) > 0:
	case state == closing:
		return false
	case waiting && state != held: // for their retries; a search for each new event would hog the lock
		return w.sleep(failurePause, nil)
	default:
		return w.sleep(0, q.signal)
	}
	failure := w.post(app, batch)
	w.mu.Lock()
	if failure != "" && q.totals.Failing == "" && w.ctx.Err() == nil {
		w.Log.Warn("a webhook failed; retrying", "app", q.app, "err", failure)
	}
	q.settle(batch, failure)
	w.mu.Unlock()
	return failure == "" || state != closing && w.sleep(failurePause, nil)
}

// sleep waits for a signal or for d, unless d is 0. It returns false if the sender is cancelled.
func (w *Webhooks) sleep(d time.Duration, signal <-chan struct{}) bool {
	var due <-chan time.Time
	if d > 0 {
		due = time.After(d)
	}
	select {
	case <-w.ctx.Done():
		return false
	case <-signal:
	case <-due:
	}
	return true
}

// post returns why the back end has not accepted the events, or "".
func (w *Webhooks) post(app *pusher.App, batch []*queued) (failure string) {
	if app == nil || app.WebhookURL == "" {
		return "the application no longer has a webhook_url"
	}
	var texts [][]byte
	for _, e := range batch {
		texts = append(texts, e.text)
	}
	body := fmt.Appendf(nil, `{"time_ms":%d,"events":[%s]}`, batch[0].at.UnixMilli(), bytes.Join(texts, []byte(",")))
	r, err := http.NewRequestWithContext(w.ctx, http.MethodPost, app.WebhookURL, bytes.NewReader(body))
	if err != nil {
		return "webhook_url is not valid"
	}
	r.Header.Set("Content-Type", "application/json") // the SDK for Node compares the whole value
	r.Header.Set("X-Pusher-Key", app.Key)
	r.Header.Set("X-Pusher-Signature", pusher.Sign(app.Secrets[0], string(body)))
	response, err := w.client.Do(r)
	if err != nil {
		if withURL, ok := errors.AsType[*url.Error](err); ok { // the URL may hold a secret
			err = withURL.Err
		}
		return err.Error()
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, responseMax)
	if response.StatusCode/100 != 2 {
		return fmt.Sprint("status ", response.StatusCode)
	}
	return ""
}
