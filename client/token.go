package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// ErrUserChanged ends Run when a token, a cookie or a message belongs to another user than the earlier ones.
var ErrUserChanged = errors.New("the user has changed: create a new client for the new user")

const tokenBytesMax = 8 << 10 // that a node reads

type refusalKey struct{}

// TokenRefused reports whether the last token of a token function will not do, so that the function must bypass any
// cache. ctx is the argument of Options.Token or SubscriptionOptions.Token.
func TokenRefused(ctx context.Context) bool { return ctx.Value(refusalKey{}) == true }

func withRefusal(ctx context.Context, refused bool) context.Context {
	return context.WithValue(ctx, refusalKey{}, refused)
}

// refuseTokens makes the next attempt fetch all tokens again, because the rights behind them may have changed. It reports
// whether the refused token or cookie was an old one, so that the attempt need not wait.
func (c *Client) refuseTokens() (wasOld bool) {
	c.update(func() {
		for _, g := range c.groups {
			g.token.expire()
		}
	})
	wasOld = c.valid && !c.fresh
	c.valid, c.stale = false, true
	return wasOld
}

// subjectOf returns the sub claim of a JWT without verifying it, or "".
func subjectOf(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	part, _, _ := strings.Cut(rest, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(part)
	var claims struct{ Sub json.RawMessage }
	_ = json.Unmarshal(payload, &claims) // the node reports a malformed token
	return string(claims.Sub)
}

// tooEarly reports whether the node refused a token because its nbf claim is still ahead. Such a
// token will work later, while a new token would be just as early.
func tooEarly(reason string) bool { return strings.Contains(reason, "nbf") }

// fetchCredentials gets a token or cookie for an attempt, unless the last one still serves.
func (c *Client) fetchCredentials(ctx context.Context) error {
	switch {
	case c.valid:
	case c.options.Token != nil:
		return c.renew(ctx)
	case c.options.RefreshCookie != nil:
		return c.refreshCookie(ctx)
	}
	return nil
}

// checkToken returns the result of a token function without the white space around it, or an error if no node would read it.
func checkToken(text string) (string, error) {
	text = strings.TrimSpace(text)
	switch {
	case strings.HasPrefix(text, "<"):
		return "", errors.New("the token function returned HTML: check the response of your token endpoint")
	case len(text) > tokenBytesMax:
		return "", fmt.Errorf("the token is longer than %d bytes: put fewer claims into it", tokenBytesMax)
	case text == "" || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }):
		return "", errors.New("the token function returned no token: check the response of your token endpoint")
	}
	return text, nil
}

// renew gets a new token.
func (c *Client) renew(ctx context.Context) error {
	token, err := c.options.Token(withRefusal(ctx, c.stale))
	if err == nil && token == "" {
		return errNoToken
	}
	if err != nil {
		return err
	}
	if token, err = checkToken(token); err != nil {
		c.stale = true
		return err
	}
	subject := subjectOf(token)
	c.subject = cmp.Or(c.subject, subject)
	if subject != "" && subject != c.subject {
		return ErrUserChanged
	}
	c.stale = token == c.token // it comes from a cache
	c.token, c.valid, c.fresh = token, true, true
	return nil
}

// keepToken logs in with a new token before the present one expires.
func (c *Client) keepToken(l *line, ttl time.Duration) {
	login := func() time.Duration {
		if !l.enter(l.login) {
			return 0
		}
		defer func() { <-l.login }()
		ttl, _ := c.login(l, helloWait)
		return ttl
	}
	for l.wait(ttl - min(ttl/2, 30*time.Second+c.random(30*time.Second))) {
		for ttl = login(); ttl == 0; ttl = login() {
			if !l.wait(5 * time.Second) {
				return
			}
		}
	}
}

// refresh logs in with a new token, which may have more rights. It reports whether the node has accepted a token that
// was requested after this call began. Callers that wait together share a request, which gets more time after failures.
func (c *Client) refresh(l *line, failures int) bool {
	begun := l.refreshes.Load()
	if !l.enter(l.login) {
		return false
	}
	defer func() { <-l.login }()
	if l.refreshes.CompareAndSwap(begun, begun+1) && l.ctx.Err() == nil {
		c.stale = true
		_, l.refreshed = c.login(l, backoff.Delay(failures, tokenTimeout, tokenTimeoutMax))
	}
	return l.refreshed
}

// login returns how long a new token is valid, or 0 if there is none for now. current reports whether the connection
// has the token that the application has just given. The caller holds l.login.
func (c *Client) login(l *line, timeout time.Duration) (ttl time.Duration, current bool) {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	renews := !l.early
	if renews {
		switch err := c.renew(ctx); {
		case errors.Is(err, errNoToken), errors.Is(err, ErrUserChanged):
			l.end(err)
			return 0, false
		case err != nil:
			if l.ctx.Err() == nil {
				c.report(fmt.Errorf("renew the token: %w", err))
			}
			return 0, false
		case c.token == l.token:
			c.stale = true
			return 0, true
		}
	}
	answer, err := c.ask(l, command{Type: "login", Token: c.token})
	if err != nil {
		return 0, false
	}
	if l.early = tooEarly(answer.Text); answer.Type != "ok" {
		c.stale = true
		c.report(answer.err())
		return 0, false
	}
	l.token = c.token
	c.recheck(l, answer)
	return time.Duration(answer.TTLMS) * time.Millisecond, renews
}
