package handover

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Changes tracks which named items a pre-copy still has to send, so that a round costs nothing for
// unchanged items. The zero value tracks nothing. It is safe for concurrent use.
type Changes struct {
	on atomic.Bool

	mu      sync.Mutex
	initial []string
	latest  map[string]uint64 // the number of each item's last change
	count   uint64
}

// Start begins the tracking. The items that existing returns count as changed.
func (c *Changes) Start(existing func() []string) {
	c.Take()
	c.on.Store(true)
	names := existing()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.initial = names
}

// Stop ends the tracking.
func (c *Changes) Stop() {
	c.on.Store(false)
	c.Take()
}

// Tracking reports whether Note has an effect.
func (c *Changes) Tracking() bool { return c.on.Load() }

// Note records that an item was added, changed or removed. Call it under the lock that guards the item.
func (c *Changes) Note(name string) {
	if !c.on.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil {
		c.latest = map[string]uint64{}
	}
	c.count++
	c.latest[name] = c.count
}

// Take returns the items that have changed since the previous call, in the order of their last changes.
func (c *Changes) Take() []string {
	c.mu.Lock()
	initial, latest := c.initial, c.latest
	c.initial, c.latest = nil, nil
	c.mu.Unlock()
	byAge := func(a, b string) int { return cmp.Compare(latest[a], latest[b]) }
	return append(initial, slices.SortedFunc(maps.Keys(latest), byAge)...)
}
