package publish

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// run makes one request after the other, which keeps the order; what comes meanwhile goes with the next.
func (p *Publisher) run() {
	var first *message
	failures := 0  // requests in a row; unlike tries, it keeps counting when messages expire
	wrongURLs := 0 // in a row
	for tries := 0; ; {
		batch := p.batch()
		if len(batch) == 0 {
			return
		}
		if batch[0] != first {
			first, tries = batch[0], 0 // some were answered
		}
		err := p.post(p.nodes[p.node], batch, failures)
		if wrong, ok := errors.AsType[wrongURL](err); ok {
			p.node = (p.node + 1) % len(p.nodes)
			if wrongURLs++; wrongURLs == len(p.nodes) {
				wrongURLs = 0
				p.reject(batch, wrong.cause)
			}
			continue
		}
		wrongURLs = 0
		if err == nil {
			failures = 0
			continue
		}
		failures++
		for _, m := range batch {
			m.again = true
		}
		p.giveUp(err)
		p.node = (p.node + 1) % len(p.nodes)
		time.Sleep(backoff.Between(0, backoff.Delay(tries, 200*time.Millisecond, 5*time.Second)))
		tries++
	}
}

// wrongURL is the error for a URL that cannot have the publish API. Messages fail with its cause only if
// all URLs are wrong.
type wrongURL struct{ cause *Error }

func (e wrongURL) Error() string { return e.cause.Error() }

// batch returns the first messages that wait. If there are none, the next one starts another run.
func (p *Publisher) batch() []*message {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		close(p.idle)
		p.idle = nil
	}
	n := min(len(p.waiting), batchMax)
	size := 0
	for i, m := range p.waiting[:n] {
		if size += len(m.line); size > p.bytesMax && i > 0 {
			n = i
			break
		}
	}
	return slices.Clone(p.waiting[:n])
}

// giveUp tells those that have waited too long. A later try might come twice.
func (p *Publisher) giveUp(why error) {
	p.mu.Lock()
	n := 0
	for n < len(p.waiting) && time.Now().After(p.waiting[n].until) {
		n++
	}
	old := slices.Clone(p.waiting[:n])
	p.mu.Unlock()
	p.reject(old, &Error{"unreachable", fmt.Sprintf("no node accepted the message within %v: %v", patience, why)})
}

func (p *Publisher) reject(messages []*message, e *Error) {
	for _, m := range messages {
		p.fail(m, e)
	}
}

// fail settles a message with an error, and with the counts of its earlier attempts.
func (p *Publisher) fail(m *message, e *Error) {
	r := m.earlier
	r.NotStored = m.store
	p.settle(m, r, e)
}

func (p *Publisher) settle(m *message, r Result, err error) {
	p.mu.Lock()
	i := slices.Index(p.waiting, m)
	if i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
		if m.done == nil && p.unreported == nil {
			p.unreported = err
		}
	}
	p.mu.Unlock()
	if i < 0 {
		return
	}
	<-p.room
	if m.done != nil {
		m.done(r, err)
	}
}

// post sends messages and settles those that are answered. An error is worth another try.
func (p *Publisher) post(node string, batch []*message, failures int) error {
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	defer cancel()
	var body bytes.Buffer
	for _, m := range batch {
		body.Write(m.line)
	}
	size := body.Len()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimRight(node, "/")+"/v1/publish?results=each", &body)
	if err != nil || p.options.Transport == nil && !isHTTP(request.URL) { // another transport may have its own schemes
		return wrongURL{&Error{"unreachable", "invalid node URL: write it like http://127.0.0.1:7401"}}
	}
	if p.options.Token != nil {
		token, err := p.options.Token(ctx)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := send(&http.Client{Transport: p.options.Transport}, request, failures)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return p.answers(response.Body, batch)
	}
	err = refusal(response)
	e, fromNode := errors.AsType[*Error](err)
	switch status := response.StatusCode; {
	case status == http.StatusRequestEntityTooLarge && len(batch) > 1:
		p.bytesMax = size / 2
		return nil
	case status == http.StatusRequestEntityTooLarge && !fromNode:
		e = &Error{"oversize", "a proxy rejected the message as too large"}
	case !fromNode || status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable:
		return err
	case status == http.StatusNotFound || status == http.StatusMethodNotAllowed:
		return wrongURL{e}
	}
	p.reject(batch, e)
	return nil
}

func isHTTP(u *url.URL) bool { return (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" }

func refusal(response *http.Response) error {
	var body struct{ Code, Error string }
	text, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if json.Unmarshal(text, &body) != nil || body.Code == "" || body.Error == "" || strings.Trim(body.Code, "abcdefghijklmnopqrstuvwxyz_") != "" {
		return fmt.Errorf("unexpected response %s: not from pushd; check the URL and any proxy", response.Status)
	}
	return &Error{body.Code, body.Error}
}
