package events

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// One event that the back end cannot handle must not hold up the others. When the back end
// refuses a request but accepts an empty one, the request is halved until the refused
// events are alone. These are set aside, and retried between other requests.

const (
	probeAfter = 3                      // refusals of a request before, and between, empty requests
	asideEvery = 100 * time.Millisecond // least time between two retries of events set aside
	asideShare = 4                      // they may take this fraction of events.bytes_max

	// suspectsMax is for how many users and groups events are set aside while the back end
	// accepts none. More refusals mean that it fails as a whole, and events keep their order.
	suspectsMax = 3
)

// aside holds single events that the back end refuses.
type aside struct {
	requests []*request // in the order of their next try
	bytes    int64
	suspects []string  // users and groups of the events set aside since the last accepted request
	unproven int       // the number of those events, at the end of requests
	urgent   int       // requests at the front that are retried at once
	tried    time.Time // the last retry
}

// isolate splits the first request, or sets it aside, if the back end is working. It
// reports whether it did. refusals is how often in a row the request was refused.
func (f *Feed) isolate(r *request, refusals int, why *webhook.Failure) bool {
	f.mu.Lock()
	known := len(f.aside.requests) > 0 && refusals == 1
	f.mu.Unlock()
	if !r.part {
		if !known && refusals%probeAfter != 0 {
			return false
		}
		if f.attempt(&request{id: rand.Text(), at: time.Now()}) != nil {
			return false
		}
		if again := f.attempt(r); again == nil { // the back end has just recovered
			f.queue.Report(f.to, nil)
			f.settle(r, "")
			return true
		} else if !again.Refused || again.Gone {
			return false
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.events > 1 {
		return f.split(r)
	}
	return f.setAside(r, why)
}

// split replaces the first request by its halves.
func (f *Feed) split(r *request) bool {
	half := r.events / 2
	d := json.NewDecoder(bytes.NewReader(slices.Concat([]byte("["), r.text, []byte("]"))))
	_, err := d.Token()
	for range half {
		if err == nil {
			err = d.Decode(new(json.RawMessage))
		}
	}
	comma := int(d.InputOffset()) - len("[")
	if err != nil || comma >= len(r.text) { // an earlier release has queued data nested too deep to be read
		return false
	}
	part := func(text []byte, events uint32) *request {
		return &request{id: rand.Text(), epoch: r.epoch, events: events, text: bytes.Clone(text), at: r.at, closed: true, part: true, lane: r.lane}
	}
	f.waiting = slices.Replace(f.waiting, 0, 1, part(r.text[:comma], half), part(r.text[comma+1:], r.events-half))
	f.queue.Bytes -= int64(len(","))
	return true
}

// setAside moves the first request, of one event, out of the way of the others.
func (f *Feed) setAside(r *request, why *webhook.Failure) bool {
	var event struct {
		Seq               uint64
		Type, User, Group string
	}
	_ = json.Unmarshal(r.text, &event) // without names it is one more suspect
	a, suspect := &f.aside, event.User+"\x00"+event.Group
	if !slices.Contains(a.suspects, suspect) {
		if len(a.suspects) == suspectsMax {
			return false
		}
		a.suspects = append(a.suspects, suspect)
	}
	f.Log.Warn("the back end rejected an event; retrying it separately", "to", f.to, "seq", event.Seq, "type", event.Type, "user", event.User, "answer", why.Text)
	f.waiting[0], f.waiting = nil, f.waiting[1:]
	r.refused = time.Now()
	a.push(r)
	a.unproven++
	for a.bytes > f.Knobs.Bytes.Get()/asideShare && len(a.requests) > 1 {
		f.account(a.pop(), DropRefused)
	}
	return true
}

func (a *aside) push(r *request) {
	r.retry = time.Now().Add(webhook.PauseMax)
	a.requests = append(a.requests, r)
	a.bytes += int64(len(r.text))
}

func (a *aside) pop() *request {
	r := a.requests[0]
	a.requests[0], a.requests = nil, a.requests[1:]
	a.bytes -= int64(len(r.text))
	a.urgent, a.unproven = max(0, a.urgent-1), min(a.unproven, len(a.requests))
	return r
}

// accepted notes that the back end has taken events. Those refused just before may have
// met an outage, and are retried before any newer ones.
func (a *aside) accepted() {
	if old := len(a.requests) - a.unproven; a.unproven > 0 {
		a.requests = slices.Concat(a.requests[old:], a.requests[:old])
		a.urgent += a.unproven
	}
	a.suspects, a.unproven = nil, 0
}

// due returns the event to retry now; else nil and the time until then, 0 for never.
func (a *aside) due() (*request, time.Duration) {
	if len(a.requests) == 0 {
		return nil, 0
	}
	r := a.requests[0]
	if wait := max(time.Until(r.retry), time.Until(a.tried.Add(asideEvery))); wait > 0 && a.urgent == 0 {
		return nil, wait
	}
	return r, 0
}

// retryAside sends the first event that was set aside once.
func (f *Feed) retryAside(r *request) {
	why := f.attempt(r)
	if why != nil && why.Gone {
		f.stop()
		return
	}
	if why == nil {
		f.queue.Report(f.to, nil)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	a := &f.aside
	f.queue.Retries++
	a.pop()
	a.tried = time.Now()
	switch {
	case why == nil:
		a.accepted()
		f.account(r, "")
	case why.Refused && time.Since(r.refused) >= f.Knobs.Retry.Get():
		f.Log.Error("dropped an event that the back end keeps rejecting", "to", f.to, "webhook_id", r.id, "answer", why.Text)
		f.account(r, DropRefused)
	default:
		if !why.Refused { // the back end is down or overloaded
			a.urgent, a.tried = 0, a.tried.Add(max(webhook.PauseMax, why.After))
		}
		a.push(r)
		if a.unproven > 0 {
			a.unproven++
		}
	}
}
