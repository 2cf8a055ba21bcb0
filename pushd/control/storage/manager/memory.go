package manager

import (
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/units"
)

// The size of a store's indexes in memory, from heap profiles of scripts/bench/returning.py.
const (
	heapPerMessage  = 8  // the index of the read copy
	heapPerReceiver = 70 // the NATS server's index of subjects
)

// memoryShortage describes a replica whose indexes are about to outgrow the node's memory, or returns "". limit is that
// of the node's control group, or 0. By default, a node slows its writes when its live heap reaches 3/8 of that limit.
func memoryShortage(s *jetstream.StreamState, limit int64) string {
	need := int64(heapPerMessage*s.Msgs + heapPerReceiver*s.NumSubjects)
	if limit == 0 || need <= limit/4 {
		return ""
	}
	return fmt.Sprintf("the store's indexes take about %s, which is over a quarter of the node's memory limit of %s, so writes may slow down: raise that limit, or lower inbox.bytes_max",
		units.Bytes(need), units.Bytes(limit))
}
