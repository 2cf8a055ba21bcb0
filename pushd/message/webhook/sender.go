// Package webhook sends events to a back end for all protocols: it queues them, makes the requests, decides about
// retries, and keeps the statistics. A protocol adds its body, its signature and the order of its events.
package webhook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/system/build"
)

const (
	responseTimeout = 15 * time.Second
	responseMax     = 16 << 10 // bytes of the head, and of the body, that are read
	connAgeMax      = time.Minute
	retryAfterMax   = time.Hour
)

// Sender makes the requests to one back end. It is safe for concurrent use if its transport is.
type Sender struct {
	client *http.Client
	dialed atomic.Int64 // Unix time at which the connections were last dropped
}

// NewSender returns a sender for up to parallel requests at a time. A nil transport means HTTP.
func NewSender(transport http.RoundTripper, parallel int) *Sender {
	if transport == nil {
		own := http.DefaultTransport.(*http.Transport).Clone()
		own.MaxConnsPerHost = parallel
		own.MaxIdleConnsPerHost = parallel
		own.MaxResponseHeaderBytes = responseMax
		own.DisableCompression = true
		transport = own
	}
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Sender{client: &http.Client{Transport: transport, CheckRedirect: noRedirects}}
}

// Request is one signed JSON body.
type Request struct {
	URL       string
	Headers   Headers
	Signature http.Header
	Body      []byte
}

// Failure is why a back end has not accepted a request.
type Failure struct {
	Text    string        // without secrets
	After   time.Duration // the pause that the back end asks for
	Refused bool          // the back end works, but rejects this request
	Gone    bool          // with status 410
}

// Post sends a request once. It returns nil if the back end has accepted it.
func (s *Sender) Post(ctx context.Context, r Request) *Failure {
	if time.Since(time.Unix(s.dialed.Load(), 0)) > connAgeMax {
		s.Disconnect()
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return failureOfError(err)
	}
	request.Header.Set("Content-Type", "application/json") // some SDKs compare the whole value
	request.Header.Set("User-Agent", "pushd/"+build.Version)
	for name, value := range r.Headers {
		request.Header.Set(name, value)
	}
	maps.Copy(request.Header, r.Signature)
	response, err := s.client.Do(request)
	if err != nil {
		return failureOfError(err)
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, responseMax) // so that the connection can be used again
	return failureOfResponse(response)
}

// Disconnect closes the idle connections. Call it before a retry, because only a new connection follows a change in DNS.
func (s *Sender) Disconnect() {
	s.client.CloseIdleConnections()
	s.dialed.Store(time.Now().Unix())
}

func failureOfError(err error) *Failure {
	if withURL, ok := errors.AsType[*url.Error](err); ok { // the URL may hold a password
		err = withURL.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no response within %s", responseTimeout)
	}
	return &Failure{Text: err.Error()}
}

func failureOfResponse(r *http.Response) *Failure {
	f := &Failure{Text: "responded with " + r.Status}
	switch code := r.StatusCode; {
	case code >= 200 && code < 300:
		return nil
	case code >= 300 && code < 400:
		f.Text = fmt.Sprintf("redirected to %q, but redirects are not followed: use that address as the webhook's URL", redact.Webhook(r.Header.Get("Location")))
	case code == http.StatusTooManyRequests || code >= 502 && code <= 504:
		f.After = min(retryAfter(r.Header.Get("Retry-After")), retryAfterMax)
	default:
		f.Refused = true
		f.Gone = code == http.StatusGone
	}
	return f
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
