package httpconn

import "testing"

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
