//go:build e2e

package e2e

import (
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// delayedLink forwards connections with a delay in each direction.
type delayedLink struct {
	net.Listener

	mu   sync.Mutex
	to   string
	open map[net.Conn]bool
}

func newDelayedLink(t *testing.T, to string, delay time.Duration) *delayedLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	l := &delayedLink{Listener: listener, to: to, open: map[net.Conn]bool{}}
	go func() { // ends with the listener
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			l.forward(near, delay)
		}
	}()
	return l
}

func (l *delayedLink) forward(near net.Conn, delay time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	far, err := net.Dial("tcp", l.to)
	if err != nil {
		near.Close()
		return
	}
	l.open[near] = true
	go forwardDelayed(near, far, delay) // both end when either side closes
	go forwardDelayed(far, near, delay)
}

// redirect changes the target of new connections.
func (l *delayedLink) redirect(to string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = to
}

func (l *delayedLink) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		c.Close()
	}
	clear(l.open)
}

func forwardDelayed(from, to net.Conn, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1024)
	defer close(packets)
	go func() { // ends with packets
		defer to.Close()
		for p := range packets {
			<-time.After(time.Until(p.due))
			_, _ = to.Write(p.data) // the other direction notices a closed connection
		}
	}()
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{slices.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
