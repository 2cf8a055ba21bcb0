package keeperapi

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// request is one call.
type request struct {
	method, path string
	query        url.Values
	in, out      any
	key          string // idempotency key of a change
	wait         time.Duration
	alone        bool // not known by its key: one address at a time, however slow
}

// slowAfter is how long an address may be silent until the next is asked too:
// a keeper that hangs, or whose machine has gone, must not cost the whole time.
const slowAfter = time.Second

// call asks the addresses, round by round, until one answers, refuses for good,
// or the time is over.
func (c *Client) call(ctx context.Context, r request) error {
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout+r.wait)
	defer cancel()
	x := &exchange{c: c, sites: c.sites(), r: r}
	if len(x.sites) == 0 {
		return errors.New("no keeper address is configured")
	}
	if r.in != nil {
		var err error
		if x.body, err = json.Marshal(r.in); err != nil {
			return fmt.Errorf("encode request: %w", err)
		}
	}
	for retries := 0; ; retries++ {
		if done, err := x.round(ctx); done {
			return err
		}
		if !sleep(ctx, backoff.Delay(retries, 20*time.Millisecond, 500*time.Millisecond)) {
			return x.giveUp(ctx)
		}
	}
}

// exchange is a call on its way. One goroutine uses it.
type exchange struct {
	c     *Client
	sites []*site
	r     request
	body  []byte
	best  error // that says most
	sent  bool  // some keeper may have taken the change
}

// attempt is what came of asking one address.
type attempt struct {
	at     int
	answer []byte
	err    error
}

// round asks each address, beginning with the one that answered last: the
// next when one has failed or is slow. All attempts of a change carry the same
// key, so that it is made once however many arrive.
func (x *exchange) round(ctx context.Context) (done bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends attempts that nobody waits for any more
	sites, first := x.sites, int(x.c.first.Load())
	answers := make(chan attempt, len(sites))
	asked, under, undialled := 0, 0, 0
	var refused []int // the sites that may know a leader by now
	send := func(at int) {
		under++
		go func() { // ends with the round
			text, err := x.c.once(ctx, sites[at], x.r, x.body)
			answers <- attempt{at, text, err}
		}()
	}
	ask := func() {
		if asked < len(sites) && ctx.Err() == nil {
			send((first + asked) % len(sites))
			asked++
		}
	}
	slow := time.NewTicker(slowAfter)
	defer slow.Stop()
	for ask(); under > 0; {
		select {
		case <-slow.C:
			switch {
			case x.r.alone:
			case asked < len(sites):
				ask()
			case len(refused) > 0: // the silent site may be the old leader, and never answer
				send(refused[0])
				refused = refused[1:]
			}
		case a := <-answers:
			under--
			if done, err := x.take(a); done {
				x.c.first.Store(int64(a.at))
				return true, err
			}
			if dialError(a.err) {
				undialled++
			} else {
				refused = append(refused, a.at)
			}
			ask()
		}
	}
	// Where nobody listens at all, waiting is for those who retry.
	if undialled == len(sites) && !x.sent {
		return true, x.best
	}
	return false, nil
}

// take tells whether an attempt ends the call, and how.
func (x *exchange) take(a attempt) (done bool, err error) {
	if a.err == nil && x.r.out != nil {
		if err := json.Unmarshal(a.answer, x.r.out); err != nil {
			a.err = fmt.Errorf("read response to %s %s: %w", x.r.method, x.r.path, err)
		}
	}
	if a.err == nil {
		return true, nil
	}
	if !passing(a.err) && !(x.sent && unjudged(a.err)) {
		return true, a.err
	}
	x.sent = x.sent || x.r.key != "" && !untouched(a.err)
	x.best = worst(x.best, fmt.Errorf("%s: %w", x.sites[a.at].addr, a.err))
	return false, nil
}

// giveUp is the error when the time is over.
func (x *exchange) giveUp(ctx context.Context) error {
	switch {
	case x.best == nil: // over before it began
		return ctx.Err()
	case !x.sent:
		return x.best
	}
	return &Error{Code: CodeUnknownState, Message: fmt.Sprintf(
		"no keeper confirmed the change within %s, so it may or may not be applied (%v); check pushctl knob history before trying again",
		x.c.o.Timeout+x.r.wait, x.best)}
}

// worst keeps the error that says most: a keeper's own before a silence, and
// what came before the time was over (a certificate, say) before that.
func worst(a, b error) error {
	_, own := errors.AsType[*Error](a)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](a)
	if untrusted && dialError(b) { // a running keeper says more than a stopped one
		return a
	}
	if a == nil || !own && !errors.Is(b, context.DeadlineExceeded) {
		return b
	}
	return a
}

// passing tells whether another try may go better.
func passing(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return true
	}
	switch e.Code {
	case CodeNoLeader, CodeNotLeader, CodeBusy, CodeUnknownState:
		return true
	}
	return false
}

// unjudged tells whether a refusal says nothing of an earlier attempt: it was
// not the leader who looked at the change itself.
func unjudged(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return true
	}
	switch e.Code {
	case CodeTimeout, CodeFailed, CodeToken:
		return true
	}
	return false
}

// untouched tells whether the change was certainly not made by this attempt.
func untouched(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code != CodeUnknownState
	}
	return dialError(err)
}

// dialError reports whether a request failed before it was sent, because no server listens or its certificate is not
// trusted.
func dialError(err error) bool {
	_, stranger := errors.AsType[*tls.CertificateVerificationError](err)
	op, ok := errors.AsType[*net.OpError](err)
	return stranger || ok && op.Op == "dial"
}
