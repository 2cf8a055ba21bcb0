package tap

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs are the hot settings of the tap.
type Knobs struct {
	Sample *knob.Float    // percent of users that a tee may mirror, see In
	Buffer *knob.Int      // bytes
	CPU    *knob.Float    // percent of one core
	Rate   *knob.Int      // bytes per second
	Stall  *knob.Duration // bounds one write of a Sink

	onSample func(func())
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	k := Knobs{
		Sample: r.Float(knob.Spec{Name: "tap.sample_percent", Unit: "percent", Risk: knob.Low,
			Help: "Maximum percentage of users whose traffic may be mirrored, in steps of 0.01. The users selected at a lower percentage are always included at a higher percentage, on every node. A value of 0 stops any running mirror and prevents new ones."}, 100, 0, 100),
		Buffer: r.Bytes(knob.Spec{Name: "tap.buffer_bytes_max", Risk: knob.Low,
			Help: `Size of the buffer for mirrored traffic. When the buffer is full, the node stops mirroring some connections and reports the reason "buffer". Clients are never delayed.`}, 16<<20, 1<<20, 1<<30),
		CPU: r.Float(knob.Spec{Name: "tap.cpu_percent_max", Unit: "percent", Risk: knob.Low,
			Help: `Maximum estimated CPU use of a traffic mirror (tee), as a share of one core. After two seconds above this limit, the node halves the share of mirrored users and reports the reason "cpu".`}, 5, 0.1, 1000),
		Rate: r.Bytes(knob.Spec{Name: "tap.bytes_rate_max", Risk: knob.Low,
			Help: `Maximum number of bytes per second that a traffic mirror (tee) may copy. After two seconds above this limit, the node halves the share of mirrored users and reports the reason "rate".`}, 64<<20, 64<<10, 1<<40),
		Stall: r.Duration(knob.Spec{Name: "tap.stall_timeout", Risk: knob.Low,
			Help: `If the receiver of mirrored traffic reads nothing for this long, the node stops the mirror and reports the reason "stalled".`}, 10*time.Second, 100*time.Millisecond, 10*time.Minute),
	}
	k.onSample = func(f func()) { r.OnChange("tap.sample_percent", func(knob.State) { f() }) }
	return k
}
