package publish

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/backoff"
)

const (
	attemptTimeout      = patience / 3
	firstConnectTimeout = 2 * time.Second // allows for one lost SYN
)

// attemptContext limits a request, and gives its TCP handshake a shorter limit. A host that is gone does not
// refuse connections, and all later messages wait behind the attempt. The limit doubles with each retry, so a
// slow network still works.
func attemptContext(retries int) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	ctx, abort := context.WithCancelCause(ctx)
	connecting, connected := context.WithCancel(ctx)
	limit := backoff.Delay(retries, firstConnectTimeout, attemptTimeout)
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
	}), cancel
}
