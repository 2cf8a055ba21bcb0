package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// A joining node dials all peers at once, so its first handshake takes as long as its last.
func TestFirstHandshakeGetsTimeForTheWholeFleet(t *testing.T) {
	_, other := node(t, "other", "127.0.0.1:0")
	f := func(size int, want time.Duration) {
		t.Helper()
		e, _ := node(t, "joining", "127.0.0.1:0")
		var peers []keeperapi.Peer
		for i := range size {
			peers = append(peers, keeperapi.Peer{ID: fmt.Sprint(i), Address: other.Address})
		}
		e.SetPeers(peers)
		c, err := e.Dial(peers[0])
		if err != nil {
			t.Fatal(err)
		}
		if c.Opts.Timeout != want {
			t.Errorf("%d peers: the timeout is %s, want %s", size, c.Opts.Timeout, want)
		}
	}
	f(2, 2400*time.Millisecond)
	f(50, 12*time.Second)
	f(999, 20*time.Second)
}
