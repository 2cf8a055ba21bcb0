package publish

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

const (
	attemptTimeout      = patience / 3
	firstConnectTimeout = 2 * time.Second // allows for one lost SYN
	probeAfter          = time.Second
)

// send makes a request, and fails early if the node's host is gone. Such a host does not refuse connections, and all
// later messages wait behind the attempt. So a TCP handshake has a short limit, which doubles with each retry, so that
// a slow network still works. If a kept connection stays silent, an empty request tries such a handshake.
//
// The caller must cancel the request's context.
func send(client *http.Client, request *http.Request, retries int) (*http.Response, error) {
	ctx, abort := context.WithCancelCause(request.Context())
	limit := backoff.Delay(retries, firstConnectTimeout, attemptTimeout)
	silent, responded := context.WithCancel(ctx)
	defer responded()
	probe := func() {
		select {
		case <-silent.Done():
			return
		case <-time.After(probeAfter):
		}
		empty := request.Clone(limitHandshake(silent, limit, abort))
		empty.Body, empty.GetBody, empty.ContentLength = http.NoBody, nil, 0
		if response, err := client.Do(empty); err == nil {
			_, _ = io.Copy(io.Discard, response.Body) // only the handshake matters
			response.Body.Close()
		}
	}
	return client.Do(request.WithContext(httptrace.WithClientTrace(limitHandshake(ctx, limit, abort), &httptrace.ClientTrace{
		GotConn: func(c httptrace.GotConnInfo) {
			if c.Reused {
				go probe() // ends when send returns
			}
		},
	})))
}

// limitHandshake returns a context for one request, and calls abort if its TCP handshake takes longer than limit.
func limitHandshake(ctx context.Context, limit time.Duration, abort context.CancelCauseFunc) context.Context {
	connecting, connected := context.WithCancel(ctx)
	var once sync.Once
	watch := func(address string) {
		select {
		case <-connecting.Done():
		case <-time.After(limit):
			abort(fmt.Errorf("could not connect to %s within %v", address, limit))
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, address string) {
			once.Do(func() { go watch(address) }) // ends within limit
		},
		ConnectDone: func(_, _ string, err error) {
			if err == nil {
				connected()
			}
		},
		GotConn: func(httptrace.GotConnInfo) { connected() }, // possibly from an earlier attempt's handshake
	})
}
