package knob

import "sync"

// Changed counts the knobs that are not as they were when it was made. On a
// shadow they are what an experiment has not put back.
type Changed struct {
	registry *Registry
	start    map[string]string // static

	mu       sync.Mutex
	revision uint64 // that n is of
	n        int
}

// NewChanged remembers how knobs are.
func NewChanged(r *Registry) *Changed {
	c := &Changed{registry: r, start: map[string]string{}, revision: r.Revision()}
	for _, k := range r.List() {
		c.start[k.Name] = k.Value
	}
	return c
}

// Count looks at the knobs if one was turned since the last look.
func (c *Changed) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.registry.Revision() // before the values: a change meanwhile is looked at again
	if now == c.revision {
		return c.n
	}
	c.n, c.revision = 0, now
	for _, k := range c.registry.List() {
		if was, ok := c.start[k.Name]; ok && was != k.Value {
			c.n++
		}
	}
	return c.n
}
