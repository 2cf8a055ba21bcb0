//go:build integration

package engine_test

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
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

func TestFrozenNodeDoesNotDelayOtherDials(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	_, other := node(t, "other", "127.0.0.1:0")
	e, _ := node(t, "joining", "127.0.0.1:0")
	e.SetPeers(make([]keeperapi.Peer, 100)) // for the longest timeout
	if _, err := e.Dial(keeperapi.Peer{ID: "frozen", Address: frozen.Addr().String()}); err != nil {
		t.Fatal(err)
	}
	handshake, err := frozen.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer handshake.Close()
	if _, err := handshake.Read(make([]byte, 1<<16)); err != nil {
		t.Fatal(err)
	}

	if _, err := e.Dial(other); err != nil {
		t.Fatal(err)
	}
	_ = frozen.(*net.TCPListener).SetDeadline(time.Now().Add(time.Second))
	if again, err := frozen.Accept(); err == nil {
		again.Close()
		t.Error("the second dial has waited until the first handshake timed out")
	}
}
