package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

// Knobs are the settings of what goes between nodes.
type Knobs struct {
	Bytes   *knob.Int
	Silence *knob.Duration

	// Declared by other packages; set these before New.
	DedupWindow, ReplayTTL *knob.Duration
	DedupIDs, RoomUsers    *knob.Int
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	r.Int(knob.Spec{Name: "fleet.names_max", Unit: "names", Risk: knob.Low, Acts: knob.Restart,
		Help: "Has no effect since release 0.3.0, which replaced the location cache with owner nodes. The knob is still accepted for compatibility."}, 1<<20, 1<<10, 1<<28)
	return Knobs{
		Bytes: r.Bytes(knob.Spec{Name: "link.bytes_max", Risk: knob.Medium,
			Help: "Size of the queue to each other node. When the queue is full, publishers wait for publish.queue_wait, and then messages are dropped with reason link_full."},
			16<<20, 1<<20, 4<<30),
		Silence: r.Duration(knob.Spec{Name: "link.silence_max", Risk: knob.Medium,
			Help: "How long another node may be unresponsive before the messages queued for it are dropped with reason unreachable."},
			3*time.Second, time.Second, time.Minute),
	}
}
