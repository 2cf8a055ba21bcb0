package selfprobe

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
)

// checkReplicas tells a closed replica port from the other causes of a failing store.
func (c *Checker) checkReplicas(ctx context.Context, _ Target) {
	replicas := c.c.Replicas()
	failures := make([]string, len(replicas))
	var running sync.WaitGroup
	for i, node := range slices.Sorted(maps.Keys(replicas)) {
		running.Go(func() {
			socket, err := (&net.Dialer{Timeout: c.timeout}).DialContext(ctx, "tcp", replicas[node])
			if err != nil {
				failures[i] = fmt.Sprintf("%s (%v)", node, err)
				return
			}
			socket.Close()
		})
	}
	running.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unreachable = slices.DeleteFunc(failures, func(text string) bool { return text == "" })
}

// UnreachableReplicas describes the replicas that took no connection in the last check.
func (c *Checker) UnreachableReplicas() []string {
	if c.c.Interval() == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unreachable
}
