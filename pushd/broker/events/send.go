package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/redact"
)

// Patience with a back end.
const (
	answerWait = 15 * time.Second // for the answer to a request
	pauseMax   = 30 * time.Second // between two tries
	connAgeMax = time.Minute      // of a connection that works
	obeyMax    = time.Hour        // of a Retry-After
	answerSize = 16 << 10         // bytes of head, and of body, that are read
)

func newClient(t http.RoundTripper) *http.Client {
	if t == nil {
		own := http.DefaultTransport.(*http.Transport).Clone()
		own.MaxConnsPerHost, own.MaxResponseHeaderBytes, own.DisableCompression = 1, answerSize, true
		t = own
	}
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// failure is why a request was not taken.
type failure struct {
	text  string
	after time.Duration // that the back end asks for
	gone  bool
	lasts bool // the back end works, and does not take this request
}

// send sends one request after the other, until the feed ends.
func (f *Feed) send() {
	defer func() { f.client.CloseIdleConnections() }()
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
	var since time.Time // when the back end first refused it
	refusals := 0
	for try := 0; f.ctx.Err() == nil; try++ {
		if try > 0 {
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
		case why.gone:
			f.stop()
			return
		case why.lasts && since.IsZero():
			since = time.Now()
		case why.lasts && time.Since(since) >= f.Knobs.Retry.Get():
			f.Log.Error("dropped events that the back end keeps rejecting", "to", f.to, "events", r.events, "webhook_id", r.id, "answer", why.text)
			f.settle(r, DropRefused)
			return
		case !why.lasts:
			since, refusals = time.Time{}, 0
		}
		if why.lasts {
			if refusals++; f.isolate(r, refusals, why) {
				return
			}
		}
		f.redial()
		if !f.pause(try, why.after) {
			return
		}
	}
}

// redial drops the connection to the back end: only a new one follows a change in DNS.
func (f *Feed) redial() {
	f.client.CloseIdleConnections()
	f.dialed = time.Now()
}

// pause waits before the next try; false tells that there is none.
func (f *Feed) pause(try int, after time.Duration) bool {
	wait := min(pauseMax, time.Second<<min(try, 10))
	wait = max(wait/2+rand.N(wait/2), min(after, obeyMax))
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
func (f *Feed) tell(why *failure) {
	text := ""
	if why != nil {
		text = why.text
	}
	f.mu.Lock()
	before := f.stats.Failing
	f.stats.Failing = text
	f.mu.Unlock()
	switch {
	case why != nil && before == "":
		f.Log.Warn("the back end is not accepting events; queueing them", "to", f.to, "err", text)
	case why == nil && before != "":
		f.Log.Info("the back end accepts events again", "to", f.to)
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
	f.count(0, lost)
	f.mu.Unlock()
	f.Log.Error("the back end responded with 410; no more events are sent until the node restarts or the URL changes", "to", f.to, "dropped", lost)
}

// attempt sends a request once; nil tells that it was taken.
func (f *Feed) attempt(r *request) *failure {
	f.adoptTarget()
	if t, err := f.Load(); err == nil {
		f.Secrets = t.Secrets
	}
	if time.Since(f.dialed) > connAgeMax {
		f.redial()
	}
	ctx, cancel := context.WithTimeout(f.ctx, answerWait)
	defer cancel()
	q, err := f.request(ctx, r)
	if err != nil {
		return &failure{text: err.Error()}
	}
	resp, err := f.client.Do(q)
	if err != nil {
		if u, ok := errors.AsType[*url.Error](err); ok {
			err = u.Err // without the URL and its password
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no response within %s", answerWait)
		}
		return &failure{text: err.Error()}
	}
	_, _ = io.CopyN(io.Discard, resp.Body, answerSize)
	resp.Body.Close()
	return judge(resp)
}

// judge says what an answer means.
func judge(r *http.Response) *failure {
	why := &failure{text: "responded with " + r.Status}
	switch code := r.StatusCode; {
	case code >= 200 && code < 300:
		return nil
	case code >= 300 && code < 400:
		why.text = fmt.Sprintf("redirected to %q, but redirects are not followed: set that address as --events-url", redact.URL(r.Header.Get("Location")))
	case code == http.StatusGone:
		why.gone = true
	case code == http.StatusTooManyRequests || code >= 502 && code <= 504:
		why.after = retryAfter(r.Header.Get("Retry-After"))
	default:
		why.lasts = true
	}
	return why
}

func retryAfter(text string) time.Duration {
	if s, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(s) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return time.Until(at)
	}
	return 0
}

func (f *Feed) request(ctx context.Context, r *request) (*http.Request, error) {
	node, _ := json.Marshal(f.Node)
	body := make([]byte, 0, len(r.text)+len(node)+200)
	body = append(r.at.UTC().AppendFormat(append(body, `{"type":"push.events","timestamp":"`...), timeForm), `","data":{"node":`...)
	body = append(append(append(append(body, node...), `,"epoch":"`...), f.Epoch...), `","events":[`...)
	body = append(append(body, r.text...), `]}}`...)
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, f.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	at := strconv.FormatInt(time.Now().Unix(), 10)
	q.Header = http.Header{
		"Content-Type": {"application/json"}, "User-Agent": {"pushd/" + build.Version},
		"Webhook-Id": {r.id}, "Webhook-Timestamp": {at}, "Webhook-Signature": {sign(f.Secrets, r.id, at, body)},
	}
	return q, nil
}
