package httpconn

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"time"
)

// abandonedMax is how long a request that changes something may continue after its client has closed the connection.
const abandonedMax = time.Minute

func readOnly(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// outliveClient returns a context that ends abandonedMax after a request's context, or with the server. net/http
// cancels a request as soon as the client closes its side, but many publishers do not wait for the response.
func (p *Server) outliveClient(request context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(request))
	stop := context.AfterFunc(request, func() {
		select {
		case <-ctx.Done():
		case <-p.stopped:
		case <-time.After(abandonedMax):
		}
		cancel()
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// WhileConnected returns a request's context, changed to end as soon as the client closes the connection. It is for
// long operations that an operator must be able to interrupt.
func WhileConnected(request context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(request)
	if l, ok := request.Value(loanKey{}).(*loan); ok {
		context.AfterFunc(l.request.Context(), cancel) // that context ends with the handler at the latest
	}
	return ctx, cancel
}

// clientClosed reports whether a write failed because the client has closed the connection. The requests that the
// client sent before that are still served, and the connection ends when a read fails.
func clientClosed(err error) bool {
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, net.ErrClosed)
}
