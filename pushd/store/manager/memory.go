package manager

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// The size of a store's indexes in memory, from heap profiles of scripts/bench/returning.py.
const (
	heapPerMessage  = 8   // the index of the read copy
	heapPerReceiver = 70  // the NATS server's index of subjects
	heapPerFollower = 800 // see BenchmarkFollow
)

// memoryShortage describes a replica whose indexes, acknowledgements and follows are about to outgrow the node's memory,
// or returns "". limit is that of the node's control group, or 0.
// By default, a node slows its writes when its live heap reaches 3/8 of that limit.
func memoryShortage(s inbox.Sizes, limit int64) string {
	indexes := int64(heapPerMessage*s.Messages.Msgs + heapPerReceiver*s.Messages.NumSubjects)
	// A new acknowledgement or follow replaces one in any block, so all those blocks and their indexes must stay loaded.
	records := int64(s.Acks.Bytes + 2*heapPerReceiver*s.Acks.Msgs + s.Follows.Bytes + heapPerFollower*s.Follows.Msgs)
	switch {
	case limit == 0:
	case indexes > limit/4:
		return fmt.Sprintf("the store's indexes take about %s, which is over a quarter of the node's memory limit of %s, so writes may slow down: raise that limit, or lower inbox.bytes_max",
			units.Bytes(indexes), units.Bytes(limit))
	case indexes+records > limit/8*3:
		return fmt.Sprintf("the store's acknowledgements, follows and indexes take about %s, so they become slow under the node's memory limit of %s: raise that limit to at least %s, or add a shard",
			units.Bytes(indexes+records), units.Bytes(limit), units.Bytes(3*(indexes+records)))
	}
	return ""
}
