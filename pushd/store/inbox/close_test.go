//go:build integration

package inbox_test

import (
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

// A node unmaps its memory after Close, so a delivery must not outlast it.
func TestCloseWaitsForADelivery(t *testing.T) {
	var delivered atomic.Bool
	arriving := make(chan struct{})
	server := inboxtest.NewServer(t)
	writer := inboxtest.Open(t, server)
	x := inboxtest.OpenWith(t, server, func(c *inboxtest.Config) {
		c.Events.Arrived = func(*store.Message) {
			close(arriving)
			// Round trips give Close the time to return, if it does not wait.
			for range 200 {
				_ = c.Streams.Conn.Flush()
			}
			delivered.Store(true)
		}
	})
	writer.Store("u", "", "1")
	<-arriving
	x.Close()
	if !delivered.Load() {
		t.Error("Close returned during a delivery")
	}
}
