package figures

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// partitions is the node's work as the owner of users and groups. A node without peers has none.
func partitions() []Figure {
	of := func(get func(*pushdapi.Partitions) float64) func(*Sample) float64 {
		return func(s *Sample) float64 {
			if s.Partitions == nil {
				return math.NaN()
			}
			return get(s.Partitions)
		}
	}
	return live(
		level("", "pushd_partitions_owned", "", "Partitions of users and groups that this node owns; absent without peers.",
			of(func(p *pushdapi.Partitions) float64 { return float64(p.Owned) })),
		total("", "pushd_partitions_routed_total", "", "Messages that this node has routed as the owner of their partition; absent without peers.",
			of(func(p *pushdapi.Partitions) float64 { return float64(p.Routed) })),
		level("", "pushd_partitions_resend_bytes", "", "Size of the published messages that this node keeps until the other nodes confirm them; absent without peers.",
			of(func(p *pushdapi.Partitions) float64 { return float64(p.ResendBytes) })),
		total("", "pushd_partitions_resent_total", "", "Messages that this node has sent again because another node failed; absent without peers.",
			of(func(p *pushdapi.Partitions) float64 { return float64(p.Resent) })),
		total("", "pushd_partitions_losses_total", "", "Times that this node sent gaps to clients because of a failure between nodes; absent without peers.",
			of(func(p *pushdapi.Partitions) float64 { return float64(p.Losses) })))
}
