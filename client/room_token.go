package client

import (
	"context"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

const (
	tokenReuse      = 10 * time.Second
	tokenValid      = 28 * time.Second // a subscription token lasts 30 s or more
	tokenTimeout    = 10 * time.Second // of a request; it doubles while requests time out
	tokenTimeoutMax = 40 * time.Second
)

// roomToken is the subscription token of one group. At most one request for it is pending. It is safe for concurrent use.
type roomToken struct {
	mu       sync.Mutex
	text     string
	at       time.Time // when text came; zero if it must not be sent again
	refused  bool
	timeouts int
	pending  *tokenRequest
}

// tokenRequest is one call of the application's function.
type tokenRequest struct {
	cancel context.CancelFunc
	done   chan struct{} // closed once text and err are set
	text   string
	err    error
}

// get returns a recent token. A request lasts as long as life allows, so that it can serve a later caller if ctx ends first.
func (t *roomToken) get(ctx, life context.Context, source func(context.Context) (string, error)) (string, error) {
	t.mu.Lock()
	if time.Since(t.at) < tokenReuse {
		defer t.mu.Unlock()
		return t.text, nil
	}
	if t.pending == nil {
		t.start(life, source)
	}
	request := t.pending
	t.mu.Unlock()
	select {
	case <-request.done:
		return request.text, request.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// start begins a request, which ends at its timeout even if source ignores its context. The caller holds t.mu.
func (t *roomToken) start(life context.Context, source func(context.Context) (string, error)) {
	ctx, cancel := context.WithTimeout(withRefusal(life, t.refused), backoff.Delay(t.timeouts, tokenTimeout, tokenTimeoutMax))
	request := &tokenRequest{cancel: cancel, done: make(chan struct{})}
	t.pending = request
	stop := context.AfterFunc(ctx, func() { t.finish(request, "", ctx.Err()) })
	go func() { // ends when the application's function returns
		defer cancel()
		text, err := source(ctx)
		if !stop() {
			return
		}
		if err == nil && text != "" {
			if text, err = checkToken(text); err != nil {
				t.mu.Lock()
				t.refused = true
				t.mu.Unlock()
			}
		}
		t.finish(request, text, err)
	}()
}

func (t *roomToken) finish(request *tokenRequest, text string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch err {
	case nil:
		t.refused = t.refused && text == t.text
		t.text, t.at = text, time.Now()
	case context.DeadlineExceeded:
		t.timeouts++
	}
	request.text, request.err = text, err
	t.pending = nil
	close(request.done)
}

// current returns the last token, and whether it may still be sent.
func (t *roomToken) current() (text string, valid bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text, time.Since(t.at) < tokenValid
}

// expire makes the next get ask the application.
func (t *roomToken) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at = time.Time{}
}

// refuse is like expire, and tells the application that the node has refused the token.
func (t *roomToken) refuse() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at = time.Time{}
	t.refused = t.text != ""
}

// abort cancels the pending request.
func (t *roomToken) abort() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending != nil {
		t.pending.cancel()
	}
}
