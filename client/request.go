package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"
)

// Limits of the request that opens a connection.
const (
	requestGroupsMax = 1024 // of each kind
	urlBytesMax      = 7500 // proxies often read 8 KiB
	urlGroupsMax     = 64   // a node of release 0.9.0 refuses a URL with more, but accepts a WebSocket with a body
	nameBytesMax     = 255
)

// wellFormed matches a GROUP@GPOS that a node accepts. A bad name would make it refuse the whole request.
var wellFormed = regexp.MustCompile(`^[^\p{Cc}\x{2028}\x{2029}]+@[0-9a-f]{16}$`)

// connect opens a line to u that resumes the connection and its groups.
func (c *Client) connect(ctx context.Context, u url.URL) (*line, error) {
	c.awaitTokens(ctx)
	query := u.Query()
	query.Del("subscribe")
	query.Del("gpos")
	query.Set("network", cmp.Or(query.Get("network"), "other"))
	query.Set("resume", "1")
	query.Set("reports", "1")
	query.Set("waited", strconv.FormatInt(time.Since(c.left).Milliseconds(), 10))
	if c.options.ReportURL != "" {
		query.Set("samples", "1")
	}
	query.Set("last", c.newest) // only lines change it
	unacked := c.Pos() != c.newest
	if unacked {
		query.Set("ack", "0") // a position acknowledges the messages before it, but handlers have not finished them
	}
	if c.options.OnMessage == nil {
		query.Set("tries", "0") // messages that reach no handler must not be parked
	}
	groups, requested := c.groupParameters()
	body := groups.Encode()
	u.RawQuery = query.Encode()
	fits := len(u.String())+len(body) <= urlBytesMax && len(requested) <= urlGroupsMax
	if fits {
		u.RawQuery += "&" + body
	} else {
		u.RawQuery += "&body=1"
	}
	l, err := dial(ctx, c.transport(), u.String(), c.token)
	if err != nil {
		return nil, err
	}
	l.unacked, l.requested, l.token = unacked, requested, c.token
	if !fits {
		l.sendText([]byte(body))
	}
	return l, nil
}

// awaitTokens waits briefly for the subscription tokens of the groups that have a position. Late requests continue.
func (c *Client) awaitTokens(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roomWait)
	defer cancel()
	var fetching sync.WaitGroup
	defer fetching.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	life := c.life
	for _, g := range c.groups {
		if source, _ := g.wants(); source != nil && g.received != "" {
			fetching.Go(func() { _, _ = g.token.get(ctx, life, source) }) // the bind command reports errors
		}
	}
}

// groupParameters returns the parameters of a new request that concern groups, and the groups that it resumes. A group
// that lacks its token is left out, and joined by a command.
func (c *Client) groupParameters() (query url.Values, groups []*group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.unheld)
	clear(c.refused)
	query = url.Values{"gpos": c.otherPositions()}
	for _, g := range c.sortedGroups() {
		g.offered = true
		value := g.name + "@" + g.received
		source, members := g.wants()
		token, valid := g.token.current()
		if len(groups) == requestGroupsMax || source != nil && !valid || len(g.name) > nameBytesMax || !utf8.ValidString(value) || !wellFormed.MatchString(value) {
			continue
		}
		groups = append(groups, g)
		query.Add("subscribe", value)
		if source != nil && token != "" {
			query.Add("subscription_token", g.name+"@"+token)
		}
		if members {
			query.Add("members", g.name)
		}
		if len(g.latecomers) > 0 {
			query.Add("last_value", g.name)
		}
	}
	if !c.wantsPresence() {
		query.Set("gaps", "lost")
	}
	if joining(groups) {
		query.Set("joining", "1")
	}
	return query, groups
}

// readHello returns the first frame of a line, or why the node has refused the login.
func (l *line) readHello() (frame, error) {
	first, err := l.read()
	switch {
	case err != nil || first.Type == "hello":
		return first, err
	case first.Type != "error":
		return first, errors.New("the server is not a pushd node: check that the URL ends in /connect")
	}
	_, err = l.readMessage() // the Close frame
	closed, ok := errors.AsType[*CloseError](err)
	if !ok {
		return first, first.err()
	}
	return first, deferred(&CloseError{Code: closed.Code, Reason: fmt.Sprintf("%v: %s", first.Code, first.Text)}, first.RetryMS)
}
