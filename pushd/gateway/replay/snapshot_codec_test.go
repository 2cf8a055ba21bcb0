package replay

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestCopiedMessageKeepsItsTimes(t *testing.T) {
	from, to := newBuffer(t, "a", 8), newBuffer(t, "b", 8)
	from.shard.pool.config.Clock = func() uint32 { return 40_000 }
	to.shard.pool.config.Clock = func() uint32 { return 30_000 }
	messages, transit := from.shard.pool.config.Messages, slab.AgeOf(time.Millisecond)
	msg, _, _ := messages.New(1, slab.Meta{At: 39e9, Deadline: 41_000, Transit: transit})
	from.Append(msg, 0)
	messages.Release(msg)

	s := transfer(t, from, to, &Request{Epoch: "a", After: from.First()})
	got := to.shard.pool.config.Messages.Meta(s.entries[0].msg)
	if got.At != 29e9 || got.Deadline != 31_000 || got.Transit != transit {
		t.Errorf("published at %d, deadline %d, transit %s", got.At, got.Deadline, got.Transit.Duration())
	}
}
