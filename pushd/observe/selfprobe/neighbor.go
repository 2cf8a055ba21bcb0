package selfprobe

import (
	"context"
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// A node that is out of descriptors, or behind a new firewall rule, cannot answer pushctl. Its links still work, so
// the node that checks it passes on its problems.

type neighbor struct {
	pushdapi.Neighbor
	received time.Time
}

func (c *Checker) ownProblems() []byte {
	s := c.c.Stats()
	if s == nil || time.Since(s.At) > c.resultLifetime() {
		return []byte("null")
	}
	text, _ := json.Marshal(pushdapi.Neighbor{Node: c.c.Node, At: s.At, Problems: s.Problems}) // these types always encode
	return text
}

func (c *Checker) askForProblems(ctx context.Context, t Target) {
	n := &neighbor{received: time.Now()}
	if json.Unmarshal(c.ask(ctx, t, request{Step: stepProblems}), &n.Neighbor) == nil {
		c.neighbor.Store(n)
	}
}

// Neighbor returns the recent problems of the next node, or nil if there are none.
func (c *Checker) Neighbor() *pushdapi.Neighbor {
	n := c.neighbor.Load()
	if n == nil || len(n.Problems) == 0 || time.Since(n.received) > c.resultLifetime() {
		return nil
	}
	return &n.Neighbor
}
