// Package bridge carries single HTTP requests from the event loops to a server that runs on ordinary goroutines. The
// socket and its TLS state stay with the loop, so the next request on the same connection may be a client's.
package bridge

import (
	"context"
	"sync/atomic"
	"time"
)

// Server answers the requests that cross a Bridge.
type Server interface {
	// Claims reports whether a path belongs to the server. It must not wait.
	Claims(path string) bool
	// Serve answers one request. It must lead to a call of Finish or Close on the pipe.
	Serve(*Pipe)
}

// Bridge admits requests to a Server. It is paused until the first Resume, and safe for concurrent use.
type Bridge struct {
	Server
	open    atomic.Bool
	running atomic.Int64
}

// Enter counts a request as running until Leave. It returns false while the bridge is paused.
func (b *Bridge) Enter() bool {
	b.running.Add(1) // first, so that Pause cannot miss the request
	if b.Paused() {
		b.Leave()
		return false
	}
	return true
}

// Leave ends a request that Enter has admitted.
func (b *Bridge) Leave() { b.running.Add(-1) }

// Paused reports whether new requests must wait. A nil Bridge is never paused.
func (b *Bridge) Paused() bool { return b != nil && !b.open.Load() }

// Pause makes new requests wait in their loops, and returns when no request is running or ctx is done.
func (b *Bridge) Pause(ctx context.Context) {
	b.open.Store(false)
	for b.running.Load() > 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
}

// Resume admits requests. The waiting requests start at the next tick of their loops.
func (b *Bridge) Resume() { b.open.Store(true) }
