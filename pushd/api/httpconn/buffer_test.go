package httpconn

import (
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
)

func TestFewIdleConnectionsKeepLargeBuffers(t *testing.T) {
	server := &Server{}
	idle := func(want int) *conn {
		t.Helper()
		c := &conn{server: server, buf: make([]byte, bufferMax)}
		c.trimBuffer()
		c.trimBuffer()
		if len(c.buf) != want {
			t.Fatalf("the buffer has %d bytes, want %d", len(c.buf), want)
		}
		return c
	}
	first := idle(bufferMax)
	for range largeIdleMax - 1 {
		idle(bufferMax)
	}
	idle(bufferMin).releaseLarge()
	idle(bufferMin)
	first.releaseLarge()
	idle(bufferMax)
}

func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, began := &Server{Buffers: semaphore.NewWeighted(bufferMax)}, time.Now()
		grow := func(after time.Duration) *conn {
			t.Helper()
			c := &conn{server: server, unread: []byte("POST")}
			c.growFor(60_000)
			if time.Since(began) != after || len(c.buf) < 60_000 || string(c.unread) != "POST" {
				t.Fatalf("got %d bytes with %q after %v", len(c.buf), c.unread, time.Since(began))
			}
			return c
		}
		grow(0).reserved.end()
		stalled := grow(0)
		served := grow(receiveMax)
		served.reserved.received()
		stalled.reserved.end() // must not free the other request's memory
		time.AfterFunc(time.Minute, served.reserved.end)
		grow(receiveMax + time.Minute)
	})
}
