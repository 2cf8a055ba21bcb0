package service

import (
	"sync"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// A replay repeats an earlier one if it follows within these times. The tabs of one browser may resume together.
const (
	repeatMinMS = 1000
	repeatMaxMS = 300_000
)

// Replays finds the clients that return with the same position although the node has already replayed the messages
// after it, as they do behind a proxy that buffers. It takes 256 KiB from the first replay on, and a new replay may
// displace an old one. The zero value is ready, and safe for concurrent use.
type Replays struct {
	mu     sync.Mutex
	recent []replay
}

type replay struct{ key, at uint32 }

// Repeats records that a user is replayed the messages after a position, and reports whether that has happened before.
// now is the node's ms clock.
func (r *Replays) Repeats(user, position string, now uint32) bool {
	key := Hash(user) ^ Hash(position)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil {
		r.recent = make([]replay, 1<<15)
	}
	last := &r.recent[key%uint32(len(r.recent))]
	if last.key != key || msclock.Since(now, last.at) > repeatMaxMS {
		last.key = key
		last.at = now
	}
	return msclock.Since(now, last.at) >= repeatMinMS
}
