package selfprobe

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

type ownerCheck struct {
	node     string
	failures int
	at       time.Time
}

// checkOwner tests the step of a login that needs another node: the owner of the user must confirm the subscription.
func (c *Checker) checkOwner(_ context.Context, t Target) {
	confirmed := c.paused.Load() || c.c.CheckOwner(t.Node)
	c.mu.Lock()
	defer c.mu.Unlock()
	next := ownerCheck{node: t.Node, at: time.Now()}
	if !confirmed && c.owner.node == t.Node {
		next.failures = c.owner.failures + 1
	}
	c.owner = next
}

// SilentOwner returns the node that keeps failing to confirm a test subscription, or "".
func (c *Checker) SilentOwner() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner.failures <= pushdapi.CheckFailuresMax || time.Since(c.owner.at) > c.resultLifetime() {
		return ""
	}
	return c.owner.node
}
