package events

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/webhook"
)

// send sends one request after the other, until the feed ends.
func (f *Feed) send() {
	defer func() { f.sender.Disconnect() }()
	for f.ctx.Err() == nil {
		r, wait := f.next()
		if r != nil && !r.refused.IsZero() {
			f.retryAside(r)
			continue
		}
		if r != nil {
			f.deliver(r)
			continue
		}
		if f.over() {
			return
		}
		var timer <-chan time.Time
		if wait > 0 {
			timer = time.After(wait)
		}
		select {
		case <-f.ctx.Done():
		case <-f.wake:
		case <-timer:
		}
	}
}

func (f *Feed) over() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closing && len(f.waiting) == 0
}

// deliver sends a request until it was taken or given up, or the feed ends.
func (f *Feed) deliver(r *request) {
	var retry webhook.Retry
	for f.ctx.Err() == nil {
		if retry.Failures > 0 {
			f.mu.Lock()
			f.stats.Retries++
			f.mu.Unlock()
		}
		why := f.attempt(r)
		if f.ctx.Err() != nil && why != nil {
			return
		}
		f.tell(why)
		switch {
		case why == nil:
			f.settle(r, "")
			return
		case why.Gone:
			f.stop()
			return
		}
		wait, giveUp := retry.Failed(why, f.Knobs.Retry.Get())
		if giveUp {
			f.Log.Error("dropped events that the back end keeps rejecting", "to", f.to, "events", r.events, "webhook_id", r.id, "answer", why.Text)
			f.settle(r, DropRefused)
			return
		}
		isolated := why.Refused && f.isolate(r, retry.Refusals, why)
		if isolated {
			return
		}
		f.sender.Disconnect()
		if !f.pause(wait) {
			return
		}
	}
}

// pause waits before the next try; false tells that there is none.
func (f *Feed) pause(wait time.Duration) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		f.mu.Lock()
		closing, held, retargeted := f.closing, f.held, f.retargeted
		f.mu.Unlock()
		if closing {
			f.end() // a node that stops does not wait for a back end that fails
		}
		if closing || held {
			return false
		}
		if retargeted {
			return true
		}
		select {
		case <-f.ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-f.wake:
		}
	}
}

// tell keeps the state of the back end, and logs when it changes.
func (f *Feed) tell(why *webhook.Failure) {
	f.mu.Lock()
	changed := f.stats.Observe(why)
	f.mu.Unlock()
	if changed {
		webhook.LogChange(f.Log, f.to, why)
	}
}

// stop ends all for a back end that wants no more.
func (f *Feed) stop() {
	f.mu.Lock()
	f.gone = true
	lost := f.stats.Events
	f.stats.Dropped[DropGone] += uint64(lost)
	f.waiting, f.away, f.stats.Bytes = nil, away{since: map[name]time.Time{}}, 0
	f.aside = aside{}
	f.stats.Count(0, lost)
	f.mu.Unlock()
	f.Log.Error("the back end responded with 410; no more events are sent until the node restarts or the URL changes", "to", f.to, "dropped", lost)
}

// attempt sends a request once; nil tells that it was taken.
func (f *Feed) attempt(r *request) *webhook.Failure {
	f.adoptTarget()
	if t, err := f.Load(); err == nil {
		f.Target = t
	}
	return f.sender.Post(f.ctx, f.request(r))
}

func (f *Feed) request(r *request) webhook.Request {
	node, _ := json.Marshal(f.Node)
	body := make([]byte, 0, len(r.text)+len(node)+200)
	body = append(r.at.UTC().AppendFormat(append(body, `{"type":"push.events","timestamp":"`...), timeForm), `","data":{"node":`...)
	body = append(append(append(append(body, node...), `,"epoch":"`...), f.Epoch...), `","events":[`...)
	body = append(append(body, r.text...), `]}}`...)
	at := strconv.FormatInt(time.Now().Unix(), 10)
	signature := http.Header{"Webhook-Id": {r.id}, "Webhook-Timestamp": {at}, "Webhook-Signature": {sign(f.Secrets, r.id, at, body)}}
	return webhook.Request{URL: f.URL, Headers: f.Headers, Signature: signature, Body: body}
}
