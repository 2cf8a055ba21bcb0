package httpconn

import (
	"strings"
	"testing"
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

func TestFewConnectionsReadAhead(t *testing.T) {
	server, requests, grown := &Server{}, strings.Repeat("x", bufferMax), 0
	for range 2 * largeIdleMax {
		c := &conn{server: server, buf: make([]byte, bufferMin), in: strings.NewReader(requests)}
		for c.unread = c.buf[:0]; c.fill() == nil; {
			c.unread = c.unread[len(c.unread)-1:] // all but the start of the next request is handled
		}
		if len(c.buf) > bufferMin {
			grown++
		}
	}
	if grown != largeIdleMax {
		t.Errorf("%d buffers have grown, want %d", grown, largeIdleMax)
	}
}
