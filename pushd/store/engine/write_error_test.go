//go:build integration

package engine

import (
	"context"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// timeoutDialer makes one write time out, and leaves the socket open.
type timeoutDialer struct{ armed atomic.Bool }

type timeoutConn struct {
	net.Conn
	armed *atomic.Bool
}

func (d *timeoutDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return timeoutConn{c, &d.armed}, nil
}

func (c timeoutConn) Write(b []byte) (int, error) {
	fail := c.armed.Swap(false)
	if fail {
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(b)
}

func TestWriteTimeoutLeadsToAReconnect(t *testing.T) {
	e, err := Open(Config{Node: "a", Listen: "127.0.0.1:0", Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close(context.Background())
	d := &timeoutDialer{}
	c, err := e.dial("nats://"+e.Addr(), nats.SetCustomDialer(d), nats.PingInterval(idlePingEvery))
	if err != nil {
		t.Fatal(err)
	}
	reconnecting := c.StatusChanged(nats.RECONNECTING)
	for limit := time.After(20 * time.Second); ; {
		d.armed.Store(c.IsConnected())
		_ = c.Publish("subject", nil)
		select {
		case <-reconnecting:
			return
		case <-limit:
			t.Fatal("the broken connection is still in use")
		case <-time.After(time.Millisecond):
		}
	}
}
