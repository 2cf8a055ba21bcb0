package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

// Knobs are the settings of what goes between nodes.
type Knobs struct {
	Bytes   *knob.Int
	Silence *knob.Duration
	Names   *knob.Int
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Bytes: r.Bytes(knob.Spec{Name: "link.bytes_max", Risk: knob.Medium,
			Help: "Size of the queue to each other node. When the queue is full, publishers wait for publish.inbox_wait, and then messages are dropped with reason link_full."},
			16<<20, 1<<20, 4<<30),
		Silence: r.Duration(knob.Spec{Name: "link.silence_max", Risk: knob.Medium,
			Help: "How long another node may be silent before the messages queued for it are dropped with reason unreachable."},
			3*time.Second, time.Second, time.Minute),
		Names: r.Int(knob.Spec{Name: "fleet.names_max", Unit: "names", Risk: knob.Low, Acts: knob.Restart,
			Help: "Users and groups whose location in the fleet this node caches, at 24 bytes each. For other names, the node asks its peers when a message arrives."},
			1<<20, 1<<10, 1<<28),
	}
}
