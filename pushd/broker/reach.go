package broker

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
)

// reach remembers how many connections in the fleet the last message to each group has reached, because a node does not
// know the members on other nodes. Groups can share an entry, which then stands for the group with the latest message.
type reach [1 << 14]atomic.Uint32

func (r *reach) entry(group partition.Name) *atomic.Uint32 {
	return &r[uint64(group)%uint64(len(r))]
}

// of returns 0 until a message to the group has an outcome.
func (r *reach) of(group partition.Name) int64 { return int64(r.entry(group).Load()) }

// note takes the outcomes of a batch. The counts are those of the whole batch, so its groups get equal shares.
func (r *reach) note(messages []routing.Message, counts *routing.Counts) {
	var groups, connections uint64
	for i := range messages {
		if !messages[i].To.IsUser() {
			groups++
		}
	}
	if groups == 0 {
		return
	}
	for _, n := range counts {
		connections += n
	}
	connections -= min(connections, uint64(len(messages))-groups) // a user has about one
	for i := range messages {
		if to := messages[i].To; !to.IsUser() {
			r.entry(to).Store(uint32(connections / groups))
		}
	}
}
