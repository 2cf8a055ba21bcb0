package health

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

func whyClientsLate(s *pushdapi.Stats) string {
	if s.Queued.UnackedBytes == 0 {
		return "their data has left the node, so a proxy holds it or the clients read slowly"
	}
	return fmt.Sprintf("%s wait unacknowledged in the sockets, so the network from this node to the proxy or clients is too slow, or they have stopped reading", units.Bytes(s.Queued.UnackedBytes))
}

// whySlow lists the evidence of where messages wait on a node. The text continues a message.
func whySlow(s *pushdapi.Stats) string {
	q := &s.Queued
	return when(s.BroadcastRate > 0, "; broadcast.rate_max paces group messages and broadcasts at %s", units.Rate(float64(s.BroadcastRate))) +
		when(cpuThrottled(s, nil)+cpuShort(s, nil)+stalled(s, nil) != "", "; the process waits for a CPU") +
		when(q.Conns > 0 && q.OldestSeconds > LatencyMax.Seconds(), "; the queues of %s hold %s", units.Plural(q.Conns, "connection"), units.Plural(q.Messages, "message")) +
		when(q.UnackedBytes > 0 && !onlyAFew(q.Late, s), "; %s", whyClientsLate(s))
}
