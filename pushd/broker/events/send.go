package events

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// nextRequest is the webhook.Order of a feed: one request of each lane at a time, and none overtakes a request of its
// lane that has failed.
func (f *Feed) nextRequest() (send func(), wait time.Duration) {
	if send, wait = f.nextFirst(); send != nil {
		return send, 0
	}
	send, waitBeside := f.nextBeside()
	return send, earlier(wait, waitBeside)
}

func (f *Feed) isClosing() bool { return f.queue.State() == webhook.Closing }

func (f *Feed) nextFirst() (send func(), wait time.Duration) {
	if f.sending {
		return nil, 0
	}
	r, wait := f.due()
	if r == nil {
		return nil, wait
	}
	f.sending = true
	r.closed = true
	if f.retry.Failures > 0 || r.failed && r.refused.IsZero() {
		f.queue.Retries++
	}
	retry := f.retry
	return func() { f.send(r, retry) }, 0
}

// due returns the request to send now; else nil and the time until then, 0 for never.
func (f *Feed) due() (*request, time.Duration) {
	if f.retry.Failures > 0 {
		pause := time.Until(f.retryAt)
		switch {
		case f.isClosing(): // a node that stops does not wait for a back end that fails
			return nil, 0
		case pause > 0 && !f.retargeted:
			return nil, pause
		}
		return f.waiting[0], 0
	}
	if r, wait := f.aside.due(); r != nil || len(f.waiting) == 0 {
		return r, wait
	}
	r := f.waiting[0]
	if rest := f.gathering(r); rest > 0 || r.beside {
		return nil, rest
	}
	return r, 0
}

// send makes one attempt at a request that has had the given earlier attempts.
func (f *Feed) send(r *request, retry webhook.Retry) {
	var pause time.Duration
	done := true
	if r.refused.IsZero() {
		pause, done = f.deliver(r, &retry)
	} else {
		f.retryAside(r)
	}
	if done {
		retry = webhook.Retry{}
	} else {
		f.sender.Disconnect()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sending = false
	f.retry = retry
	f.retryAt = time.Now().Add(pause)
}

// deliver sends the first request in waiting. Unless the request is done, it is due again after the pause.
func (f *Feed) deliver(r *request, retry *webhook.Retry) (pause time.Duration, done bool) {
	why := f.attempt(r)
	f.queue.Report(f.to, why)
	switch {
	case why == nil:
		f.settle(r, "")
		return 0, true
	case f.ctx.Err() != nil:
		return 0, false
	case why.Gone:
		f.stop()
		return 0, true
	}
	pause, giveUp := retry.Failed(why, f.Knobs.Retry.Get())
	if giveUp {
		f.Log.Error("dropped events that the back end keeps rejecting", "to", f.to, "events", r.events, "webhook_id", r.id, "answer", why.Text)
		f.settle(r, DropRefused)
		return 0, true
	}
	done = why.Refused && f.isolate(r, retry.Refusals, why)
	return pause, done
}

// stop ends all for a back end that wants no more.
func (f *Feed) stop() {
	f.mu.Lock()
	f.gone = true
	lost := f.queue.Events
	f.queue.Dropped[DropGone] += uint64(lost)
	f.waiting, f.away, f.queue.Bytes = nil, away{since: map[name]time.Time{}}, 0
	f.aside = aside{}
	f.queue.Count(0, lost)
	f.mu.Unlock()
	f.Log.Error("the back end responded with 410; no more events are sent until the node restarts or the URL changes", "to", f.to, "dropped", lost)
}

// attempt sends a request once; nil tells that it was taken.
func (f *Feed) attempt(r *request) *webhook.Failure {
	t := f.adoptTarget()
	return f.post(f.sender, t, r)
}

func (f *Feed) post(sender *webhook.Sender, t Target, r *request) *webhook.Failure {
	if f.AwaitBackup != nil {
		f.AwaitBackup(f.ctx)
	}
	if f.Deletions != nil && (r.epoch != "" || r.hasUnacked()) { // it may be older than this process
		f.AwaitDeletions(f.ctx)
	}
	return sender.Post(f.ctx, f.request(t, r))
}

func (f *Feed) request(t Target, r *request) webhook.Request {
	node, _ := json.Marshal(f.Node)
	events, _ := f.withoutDeleted(r)
	body := make([]byte, 0, len(events)+len(node)+200)
	body = append(r.at.UTC().AppendFormat(append(body, `{"type":"push.events","timestamp":"`...), timeForm), `","data":{"node":`...)
	body = append(append(append(append(body, node...), `,"epoch":"`...), f.epochOf(r)...), `","events":[`...)
	body = append(append(body, events...), `]}}`...)
	at := strconv.FormatInt(time.Now().Unix(), 10)
	signature := http.Header{"Webhook-Id": {r.id}, "Webhook-Timestamp": {at}, "Webhook-Signature": {sign(t.Secrets, r.id, at, body)}}
	return webhook.Request{URL: t.URL, Headers: t.Headers, Signature: signature, Body: body}
}
