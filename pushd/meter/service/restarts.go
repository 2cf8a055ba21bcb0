package service

import (
	"sync"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// A page keeps restarting if it logs in without a position restartsMin more times, each within these times of the last.
// A page may create several clients at once, and a person who navigates within it does not keep up that pace.
const (
	restartMinMS = 1000
	restartMaxMS = 6000
	restartsMin  = 3
)

// Restarts finds the pages that keep replacing their client without its position. Each new client skips the messages
// that the previous one has not handled. It takes 384 KiB from the first login on, and a new page may displace an old
// one. The zero value is ready, and safe for concurrent use.
type Restarts struct {
	mu     sync.Mutex
	recent []restart
}

type restart struct{ key, at, count uint32 }

// Repeats records a login without a position, and reports whether the user's page keeps restarting. now is the node's
// ms clock.
func (r *Restarts) Repeats(user, page string, now uint32) bool {
	key := Hash(user) ^ Hash(page)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil {
		r.recent = make([]restart, 1<<15)
	}
	last := &r.recent[key%uint32(len(r.recent))]
	switch since := msclock.Since(now, last.at); {
	case last.key != key || since > restartMaxMS:
		*last = restart{key: key, at: now}
	case since >= restartMinMS:
		last.at = now
		last.count++
	}
	return last.count >= restartsMin
}
