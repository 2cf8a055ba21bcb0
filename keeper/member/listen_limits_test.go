//go:build integration

package member

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
	"github.com/pushfleet/pushfleet/keeper/api"
)

// oneConn is a listener that accepts one connection and then fails.
type oneConn struct{ conn net.Conn }

func (*oneConn) Close() error   { return nil }
func (*oneConn) Addr() net.Addr { return &net.TCPAddr{} }

func (l *oneConn) Accept() (net.Conn, error) {
	c := l.conn
	l.conn = nil
	if c == nil {
		return nil, net.ErrClosed
	}
	return c, nil
}

func TestAPIConnectionsEnd(t *testing.T) {
	f := func(request string, want time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer client.Close()
			go newServer(http.NotFoundHandler(), api.ViaTCP, slog.New(slog.DiscardHandler)).Serve(&oneConn{server})
			began := time.Now()
			client.SetDeadline(began.Add(time.Hour))
			io.WriteString(client, request)
			response, _ := io.ReadAll(client)
			if took := time.Since(began).Truncate(time.Second); took != want || !strings.HasPrefix(string(response), "HTTP/1.") {
				t.Errorf("%q: got %q and a close after %v, want %v", request, response, took, want)
			}
		})
	}
	const head = "POST /v1/txn HTTP/1.1\r\nHost: a\r\n"
	f(head+"Content-Length: 1\r\n\r\nx", httplimit.Idle)
	f(head+"Content-Length: 2\r\n\r\nx", httplimit.Body)
	f("OPTIONS * HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nx", httplimit.Body)
	f(head+"Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 0)
	f("POST /v1/txn HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n", 0)
}
