package feed

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// prepareMax is how long a client waits for the follows of its users.
const prepareMax = time.Second

// Receivers is the users and groups that have a connection on a gateway. It outlives a Gateway.
// Its methods may be called from any goroutine, and do not wait.
type Receivers struct {
	names *forward.Names

	mu    sync.Mutex   // also guards the cache, so that no user is in names without follows or a lookup
	cache *followCache // of the Gateway that is running, or nil
}

// NewReceivers returns an empty set.
func NewReceivers() *Receivers { return &Receivers{names: forward.NewNames()} }

// Len returns the number of users and groups.
func (r *Receivers) Len() int { return r.names.Len() }

// Add counts a connection of a user or a member of a group. On nil Receivers it does nothing.
func (r *Receivers) Add(group bool, name string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.names.Hold(group, []byte(name)) && !group && r.cache != nil {
		r.cache.lookUp(name).overdue = true // Prepare was not called for this login
	}
}

// Remove undoes Add.
func (r *Receivers) Remove(group bool, name string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if id := r.names.ID(group, []byte(name)); r.cache != nil {
		r.names.Release(id)
	} else { // no tick would let it expire
		r.names.Remove(id)
	}
}

// Prepare registers users and groups that a connection has joined or is about to join, and reports
// whether the caller must wait. If so, it calls ready from another goroutine once messages to them
// are certain to reach this node and the users' follows are known. It gives up on the follows
// after a second. ready must not wait.
func (r *Receivers) Prepare(users, groups []string, ready func()) (waits bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.cache
	if c == nil {
		return false
	}
	var left atomic.Int32
	left.Store(1)
	done := func() {
		if left.Add(-1) == 0 {
			ready()
		}
	}
	for _, g := range groups {
		r.names.Lease(true, []byte(g))
	}
	ids := r.ids(users, groups)
	for i, user := range users {
		if r.names.Lease(false, []byte(user)) {
			c.lookUp(user)
		}
		if l := c.lookups[ids[i]]; l != nil && c.await(l, done) {
			left.Add(1)
		}
		for _, g := range c.table.of(uint64(ids[i])) {
			r.names.Lease(true, []byte(g))
			ids = append(ids, r.names.ID(true, []byte(g)))
		}
	}
	left.Add(1)
	if !r.names.Await(ids, done) {
		left.Add(-1)
	}
	return left.Add(-1) > 0
}

func (r *Receivers) ids(users, groups []string) []forward.ID {
	ids := make([]forward.ID, 0, len(users)+len(groups))
	for _, user := range users {
		ids = append(ids, r.names.ID(false, []byte(user)))
	}
	for _, g := range groups {
		ids = append(ids, r.names.ID(true, []byte(g)))
	}
	return ids
}
