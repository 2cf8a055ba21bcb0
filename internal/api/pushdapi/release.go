package pushdapi

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/build"
)

// ReleaseWait limits the wait for another program's version, so that a silent program does not use up the time of the
// request itself.
const ReleaseWait = 500 * time.Millisecond

// releaseCheck is the result of Options.CheckRelease.
type releaseCheck struct {
	once    sync.Once
	refusal error
}

// checkRelease lets a request pass if the node does not state its version. The request then gets its own error.
func (c *Client) checkRelease(ctx context.Context) error {
	if c.release == nil {
		return nil
	}
	c.release.once.Do(func() {
		quick := *c
		quick.timeout, quick.alive, quick.release = min(ReleaseWait, c.timeout/4), 0, nil
		if v, err := quick.Version(ctx); err == nil {
			c.release.refusal = build.Check("the node "+cmp.Or(v.Node, c.addr), v.Version)
		}
	})
	return c.release.refusal
}
