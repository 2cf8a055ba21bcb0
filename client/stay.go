package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

const (
	steady     = 5 * time.Second // open for so long, a connection counts as good
	answerWait = 5 * time.Second // for a line to show that it is alive
	helloWait  = 10 * time.Second
	ackDelay   = time.Second     // for further messages to share an acknowledgement
	roomWait   = 2 * time.Second // for subscription tokens, before the connection opens without their groups
	backoffMax = 30 * time.Second
)

// The close codes with a rule of their own.
const (
	closeAuth    = 4000
	closeKicked  = 4001
	closeRequest = 4002 // also for a token or cookie that is too large
	closeExpired = 4201
)

// errNoToken ends it: the user has left.
var errNoToken = errors.New("no token is available")

var errSilence = errors.New("silence")

// errResume ends a connection on purpose, because only a new request can resume a group.
var errResume = errors.New("reconnecting to resume a group")

// stay connects again and again. It returns why it does not any more.
func (c *Client) stay(ctx context.Context, handled <-chan struct{}) error {
	u, err := url.Parse(c.url)
	if err != nil {
		return err
	}
	if u.Scheme = strings.Replace(u.Scheme, "ws", "http", 1); u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("%q is not a valid node URL: use https://HOST/connect", c.url)
	}
	c.route = route{home: *u}
	var reports sync.WaitGroup
	defer reports.Wait()
	reporting, endReports := context.WithCancel(ctx)
	defer endReports()
	c.left = time.Now()
	for down := c.left; ; {
		opened, err := c.attempt(ctx, handled)
		if ctx.Err() != nil {
			return err
		}
		retry, final := c.judge(opened, err)
		if token, ok := errors.AsType[tokenError](err); ok && final {
			return token.error
		} else if final {
			return err
		}
		if opened > 0 {
			c.left = time.Now()
			down = c.left.Add(retry)
		} else {
			c.reportAttempt(reporting, &reports, err, time.Since(down))
		}
		if c.options.OnLost != nil {
			c.options.OnLost(err, retry)
		}
		select {
		case <-time.After(retry):
		case <-ctx.Done():
		}
	}
}

// judge says when to come back after a connection that was open for so long, or never.
func (c *Client) judge(opened time.Duration, why error) (retry time.Duration, final bool) {
	if opened > steady {
		c.tries, c.fresh = 0, false
	}
	if errors.Is(why, errResume) {
		return 0, false
	}
	if opened <= steady {
		c.route.failed()
	}
	code := 0
	needsToken := false
	if e, ok := errors.AsType[*CloseError](why); ok {
		code = e.Code
		needsToken = code == closeExpired || code == closeRequest || code == closeAuth && !tooEarly(e.Reason)
	}
	if errors.Is(why, errNoToken) || errors.Is(why, ErrUserChanged) || code == closeKicked {
		return 0, true
	}
	if needsToken && c.refuseTokens() {
		return 0, false // with a new one
	}
	if code >= 4000 && code < 4100 || needsToken && opened <= steady || isTokenOrProxy(why) {
		c.report(why)
	}
	if d, ok := errors.AsType[deferral](why); ok {
		return d.delay, false
	}
	if code >= 4100 && code < 4200 {
		c.tries = max(c.tries, 3)
	}
	c.tries++
	if opened > steady && code == 0 && c.advice > 0 && !errors.Is(why, errSilence) {
		return c.advice, false
	}
	return c.random(retryLimit(c.tries)), false // others have lost the same node
}

// isTokenOrProxy reports whether an attempt has failed at the application's token function, or at a proxy.
func isTokenOrProxy(err error) bool {
	_, token := errors.AsType[tokenError](err)
	e, _ := errors.AsType[unanswered](err)
	return token || e.reason == "proxy"
}

// retryLimit is the longest wait after so many attempts in a row.
func retryLimit(tries int) time.Duration {
	return backoff.Delay(tries, 500*time.Millisecond, backoffMax)
}

// attempt connects, and returns when that is over: how long the connection was open, and why it ended.
func (c *Client) attempt(ctx context.Context, handled <-chan struct{}) (time.Duration, error) {
	// The longer it has failed, the more others wait for the same node.
	soon, cancel := context.WithTimeoutCause(ctx, helloWait+retryLimit(c.tries), unanswered{errors.New("timed out waiting for the server"), "timeout"})
	defer cancel()
	c.fresh = false
	if err := c.fetchCredentials(soon); err != nil {
		if soon.Err() != nil {
			err = unanswered{err, "timeout"}
		}
		return 0, tokenError{err}
	}
	u, err := c.route.next(soon, c.transport(), c.token)
	if err != nil {
		return 0, err
	}
	l, err := c.connect(soon, u)
	if err != nil {
		if soon.Err() != nil {
			err = context.Cause(soon)
		}
		return 0, err
	}
	defer l.tasks.Wait()
	defer l.end(nil)
	stop := context.AfterFunc(soon, func() { l.end(context.Cause(soon)) })
	hello, err := l.readHello()
	c.update(func() {
		if err == nil && !c.keepsUser(hello.User) {
			err = ErrUserChanged
		}
	})
	if !stop() || err != nil {
		l.end(err)
		return 0, context.Cause(l.ctx)
	}
	opened := time.Now()
	c.noteID(hello)
	c.serve(l, hello)
	select {
	case <-l.ctx.Done():
	case <-ctx.Done():
		<-handled
		c.acknowledge(l)
		l.leave()
	}
	c.update(func() { c.line = nil })
	return max(1, time.Since(opened)), context.Cause(l.ctx)
}

func (c *Client) transport() http.RoundTripper {
	transport := c.options.Transport
	if transport == nil {
		transport = http.DefaultTransport
	}
	return cookieTransport{next: transport, jar: c.options.Jar, origin: c.options.Origin}
}

// serve starts what an open line needs, until it ends.
func (c *Client) serve(l *line, hello frame) {
	context.AfterFunc(l.ctx, func() { c.update(func() {}) })
	c.update(func() {
		if !hello.AllGPos {
			clear(c.positions) // this connection would not keep them current
		}
		if !l.unacked {
			c.acked = cmp.Or(hello.Pos, c.acked) // the node knows its own
		}
	})
	c.advice = time.Duration(hello.RetryMS) * time.Millisecond
	l.pingMS.Store(cmp.Or(hello.PingMS, 25_000))
	c.confirmLogin(l, hello.Sample)
	c.rejoin(l, hello.Subscribed)
	l.tasks.Go(func() { c.read(l, hello) })
	l.tasks.Go(func() { c.watch(l) })
	if c.options.Token != nil && hello.TTLMS > 0 {
		l.tasks.Go(func() { c.keepToken(l, time.Duration(hello.TTLMS)*time.Millisecond) })
	}
	if c.options.OnOpen != nil {
		c.options.OnOpen()
	}
}

// watch sees to it that something is heard, and tells the node now and then what was handled.
func (c *Client) watch(l *line) {
	for l.wait(time.Duration(l.pingMS.Load()) * time.Millisecond) {
		if !l.heard.Swap(false) && !c.full() && !l.alive() {
			l.end(errSilence)
		}
		c.acknowledge(l)
		c.sendReceiptIf(l, func() bool { return c.handling.messages > c.handling.unpaid })
	}
}

// alive asks the node for a sign of life.
func (l *line) alive() bool {
	for {
		asked := time.Now()
		l.send(command{Type: "ping"})
		if !l.wait(answerWait) || l.heard.Load() {
			return true
		}
		if time.Since(asked) < answerWait+time.Second {
			return false
		} // else this process has stood still, and what has come is still to be read
	}
}

// acknowledge tells what was handled, so that stored messages do not come again to a client without a position.
func (c *Client) acknowledge(l *line) {
	c.mu.Lock()
	pos, news := c.handled, c.handled != c.acked && c.handled != ""
	c.acked = pos
	var receipt []int64
	if news {
		receipt = c.receipt()
	}
	c.mu.Unlock()
	if news {
		l.send(command{Type: "ack", Pos: pos, Handled: receipt})
	}
}

// acknowledgeSoon schedules the acknowledgement of stored messages. The caller holds c.mu.
func (c *Client) acknowledgeSoon() {
	l := c.line
	if l == nil || l.ackDue || c.handled == c.acked || !coversStore(c.handled) {
		return
	}
	l.ackDue = true
	l.tasks.Go(func() { // ends with the line
		if l.wait(ackDelay) {
			c.update(func() { l.ackDue = false })
			c.acknowledge(l)
		}
	})
}
