package tlsconn

import (
	"sync"
	"time"
)

// gate lets a few handshakes compute at a time; the others wait in line, in the
// order in which they had something to compute.
type gate struct {
	mu    sync.Mutex
	taken int // of places
	most  int
	line  []*handshake
	busy  time.Duration // that places were taken, all together
	since time.Time     // busy is counted up to here
}

// enter tells whether there is a place for a handshake, which waits in line if not.
func (g *gate) enter(h *handshake) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.taken == g.most {
		g.line = append(g.line, h)
		return false
	}
	g.take(1)
	return true
}

// leave gives a place up and returns who has it now, nil for nobody.
func (g *gate) leave() *handshake {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.line) == 0 {
		g.take(-1)
		return nil
	}
	h := g.line[0]
	g.line[0] = nil
	g.line = g.line[1:]
	return h
}

// take counts places. It needs the lock.
func (g *gate) take(n int) {
	now := time.Now()
	g.busy += time.Duration(g.taken) * now.Sub(g.since)
	g.since = now
	g.taken += n
}

// spent is how long handshakes have computed, all together.
func (g *gate) spent() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.take(0)
	return g.busy
}
