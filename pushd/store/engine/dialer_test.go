//go:build integration

package engine

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
)

// TestSilentAddressDoesNotBlockTheConnection would never end if nats.go waited for the dial with its lock held.
func TestSilentAddressDoesNotBlockTheConnection(t *testing.T) {
	dialing, end := make(chan struct{}), make(chan struct{})
	defer close(end)
	d := &dialer{dial: func(string, string) (net.Conn, error) {
		close(dialing)
		<-end
		return nil, errors.New("timeout")
	}}
	c, err := nats.Connect("nats://127.0.0.1:1", nats.SetCustomDialer(d), nats.CustomReconnectDelay(d.delay),
		nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectBufSize(-1))
	if err != nil {
		t.Fatal(err)
	}
	<-dialing
	if c.Publish("a", nil) == nil || c.IsClosed() {
		t.Error("a connection that is not up has taken a message, or is closed")
	}
	c.Close()
}

func TestSlowDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 150 * time.Millisecond
		servers := make(chan net.Conn, 3)
		d := &dialer{dial: func(string, string) (net.Conn, error) {
			time.Sleep(roundTrip)
			client, server := net.Pipe()
			servers <- server
			return client, nil
		}}
		f := func(address string, want error) {
			t.Helper()
			if _, err := d.Dial("tcp", address); err != want {
				t.Fatalf("%s: %v, want %v", address, err, want)
			}
		}
		f("a", errLater)
		began := time.Now()
		f("a", errLater)
		time.Sleep(d.delay(9))
		f("a", nil)
		if took := time.Since(began); took != roundTrip {
			t.Errorf("the connection took %s", took)
		}
		taken := <-servers

		f("a", errLater)
		if _, err := (<-servers).Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("a connection that nobody took: %v", err)
		}
		if err := taken.SetDeadline(time.Time{}); err != nil {
			t.Errorf("the connection in use was closed: %v", err)
		}
		f("b", nil)
		f("a", nil)
	})
}
