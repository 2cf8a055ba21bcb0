package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// drainTTL is for how long the addresses of a drain are good.
const drainTTL = 15 * time.Minute

// route is where to connect. It belongs to Run, and while there is a line to its reader.
type route struct {
	home  url.URL
	urls  []*url.URL // to try before that, the present one first
	at    *url.URL   // of them, where the present attempt goes
	until time.Time  // when they are too old
}

// steer notes where to go next. A token that went by TLS goes nowhere without.
func (r *route) steer(f frame) {
	r.urls, r.until = nil, time.Now().Add(cmp.Or(time.Duration(f.TTLMS)*time.Millisecond, drainTTL))
	for _, text := range f.URLs {
		if u, err := url.Parse(text); err == nil && (u.Scheme == "https" || u.Scheme == r.home.Scheme) {
			u.RawQuery = r.home.RawQuery
			r.urls = append(r.urls, u)
		}
	}
}

// failed has the next attempt go elsewhere.
func (r *route) failed() {
	if len(r.urls) > 0 && r.urls[0] == r.at {
		r.urls = r.urls[1:]
	}
}

// next is the address of an attempt.
func (r *route) next(ctx context.Context, transport http.RoundTripper, token string) (url.URL, error) {
	if len(r.urls) == 0 || time.Now().After(r.until) {
		if !strings.HasSuffix(r.home.Path, "/v1/dispatch") {
			return r.home, nil
		}
		if err := r.dispatch(ctx, transport, token); err != nil {
			return r.home, err
		}
	}
	r.at = r.urls[0]
	return *r.at, nil
}

// dispatch asks the fleet.
func (r *route) dispatch(ctx context.Context, transport http.RoundTripper, token string) error {
	response, err := get(ctx, transport, r.home.String(), token, nil, http.StatusOK)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var answer frame
	err = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&answer)
	if r.steer(answer); len(r.urls) == 0 {
		return errors.Join(errors.New("the fleet offers no address that is as secure as the configured URL"), err)
	}
	return nil
}
