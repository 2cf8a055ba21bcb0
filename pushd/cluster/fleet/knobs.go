package fleet

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs are the settings of what goes between nodes.
type Knobs struct {
	Bytes   *knob.Int
	Silence *knob.Duration

	// Declared by other packages; set these before New.
	DedupWindow         *knob.Duration
	ReplayTTL           interface{ Get() time.Duration }
	DedupIDs, RoomUsers *knob.Int
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Bytes: r.Bytes(knob.Spec{Name: "link.bytes_max", Risk: knob.Medium,
			Help: `Size of the outgoing queue that this node keeps for each of the other nodes. When a queue is full, publishers wait for the time set by "publish.inbox_wait". If it is still full, their messages are dropped with the reason "link_full". The resend buffer, which holds published messages until the other nodes confirm them, has four times this size.`},
			16<<20, 1<<20, 4<<30),
		Silence: r.Duration(knob.Spec{Name: "link.silence_max", Risk: knob.Medium,
			Help: `How long another node may be unresponsive. After this time, other nodes take over its partitions, and messages for its own clients are dropped with the reason "unreachable".`},
			3*time.Second, time.Second, time.Minute),
	}
}
