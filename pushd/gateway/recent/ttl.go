package recent

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

const (
	// extensionMax is in multiples of replay.ttl.
	extensionMax = 3
	// extensionHold covers the last clients of a storm, which are in their longest backoff when the queue empties.
	extensionHold = 40 * time.Second
)

// TTL is the knob replay.ttl, extended during a reconnect storm. Otherwise a client would get a gap only because the
// node has made it wait.
type TTL struct {
	*knob.Duration
	extension atomic.Int64

	stormBegan, stormSeen time.Time // owned by the caller of Observe
}

// Get returns the time for which a client can be away.
func (t *TTL) Get() time.Duration {
	ttl := t.Duration.Get()
	return ttl + min(time.Duration(t.extension.Load()), extensionMax*ttl)
}

// Observe says whether the node makes clients wait to log in. Call it about once a second, from one goroutine.
func (t *TTL) Observe(now time.Time, waiting bool) {
	if now.Sub(t.stormSeen) > extensionHold {
		t.stormBegan = now
	}
	if waiting {
		t.stormSeen = now
	}
	t.extension.Store(int64(now.Sub(t.stormBegan)))
}
