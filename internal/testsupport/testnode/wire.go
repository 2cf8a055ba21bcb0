package testnode

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// Wire passes connections on to a node, and cuts them.
type Wire struct {
	net.Listener
	Cuts atomic.Int64

	mu    sync.Mutex
	to    string
	lines map[net.Conn]bool
}

// NewWire leads to an address until the test ends. Each line breaks after length() bytes from there; nil:
// only when Cut is called.
func NewWire(t testing.TB, to string, length func() int64) *Wire {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &Wire{Listener: l, to: to, lines: map[net.Conn]bool{}}
	var lines sync.WaitGroup
	lines.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			most := int64(1 << 62)
			if length != nil {
				most = length()
			}
			lines.Go(func() { w.pass(c, most) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		w.Lead("")
		lines.Wait()
	})
	return w
}

// Lead cuts all lines, and leads those to come to another address.
func (w *Wire) Lead(to string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.to = to
	for c := range w.lines {
		c.Close()
	}
}

func (w *Wire) pass(client net.Conn, most int64) {
	defer client.Close()
	w.mu.Lock()
	to := w.to
	w.lines[client] = true
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.lines, client)
	}()
	node, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer node.Close()
	go func() { // ends with either side
		io.Copy(node, client)
		node.Close()
	}()
	if n, _ := io.CopyN(client, node, most); n == most {
		w.Cuts.Add(1)
	}
}
