package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	reportAfter    = 5 * time.Second // without a connection; a shorter outage is normal
	reportPause    = 15 * time.Second
	reportPauseMax = 90 * time.Second
	reportWait     = 10 * time.Second
)

// failure is the report that tells the nodes why a client is not served. It has nothing of the application's data.
type failure struct {
	Stage    string `json:"stage"`
	Reason   string `json:"reason"`
	WaitedMS int64  `json:"waited_ms"`
	Client   string `json:"client,omitempty"`
	ID       string `json:"id,omitempty"`
}

// reporter paces a client's reports. It is safe for concurrent use.
type reporter struct {
	mu   sync.Mutex
	id   string
	next map[string]time.Time // by stage
}

// due reports whether a stage may be reported now, and then starts a pause.
func (r *reporter) due(stage string, pause time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().Before(r.next[stage]) {
		return false
	}
	if r.next == nil {
		r.id, r.next = rand.Text(), map[string]time.Time{}
	}
	r.next[stage] = time.Now().Add(min(pause, reportPauseMax))
	return true
}

// postpone makes the pause of a stage as long as possible.
func (r *reporter) postpone(stage string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next[stage] = time.Now().Add(reportPauseMax)
}

// reportOnLine reports a failure over an open connection. l may be nil.
func (c *Client) reportOnLine(l *line, stage, reason string, waited time.Duration) {
	if l != nil && c.reporter.due(stage, reportPause) {
		c.post(l, command{Type: "report", failure: &failure{Stage: stage, Reason: reason, WaitedMS: waited.Milliseconds(), ID: c.reporter.id}})
	}
}

// tokenError is a failure of Options.Token or Options.RefreshCookie.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

// unanswered is an attempt that no node has responded to. reason is that of its report.
type unanswered struct {
	error
	reason string
}

func (e unanswered) Unwrap() error { return e.error }

// reportAttempt reports a failed attempt by a request, unless a node has seen the failure or the device has no network.
// waited is the time since the first attempt of the outage.
func (c *Client) reportAttempt(ctx context.Context, requests *sync.WaitGroup, err error, waited time.Duration) {
	f := failure{Stage: "connect", Reason: "network", WaitedMS: waited.Milliseconds()}
	if _, ok := errors.AsType[tokenError](err); ok {
		f.Stage, f.Reason = "token", "error"
	}
	if e, ok := errors.AsType[unanswered](err); ok {
		f.Reason = e.reason
	} else if _, refused := errors.AsType[*CloseError](err); refused {
		return
	}
	offline := strings.Contains(err.Error(), "network is unreachable") // errno values differ between systems
	if waited < reportAfter || offline || !c.reporter.due(f.Stage, reportPause+waited) {
		return
	}
	c.reported = true
	query := c.route.home.Query()
	f.Client, f.ID = strings.TrimSuffix(query.Get("client")+"/"+query.Get("version"), "/"), c.reporter.id
	body := struct {
		failure
		Token string `json:"token,omitempty"` // vouches for the report at a node
	}{failure: f}
	address := c.options.ReportURL
	if address == "" {
		address = (&url.URL{Scheme: c.route.home.Scheme, Host: c.route.home.Host, Path: c.route.home.Path, RawQuery: "report=1"}).String()
		body.Token = c.token
	}
	text, _ := json.Marshal(body) // strings and numbers
	requests.Go(func() {          // ends with ctx
		if c.postReport(ctx, address, text) >= http.StatusBadRequest {
			c.reporter.postpone(f.Stage)
		}
	})
}

// postReport returns the status of the response, or 0.
func (c *Client) postReport(ctx context.Context, address string, body []byte) int {
	ctx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return 0
	}
	request.Header.Set("Content-Type", "text/plain; charset=utf-8") // as from a browser, so that one handler serves both libraries
	response, err := c.transport().RoundTrip(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}
