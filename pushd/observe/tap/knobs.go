package tap

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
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
			Help: "Maximum percentage of users that a tee may mirror, in steps of 0.01. A larger sample includes every smaller sample, on all nodes. 0 stops a running tee and refuses new tees."}, 100, 0, 100),
		Buffer: r.Bytes(knob.Spec{Name: "tap.buffer_bytes_max", Risk: knob.Low,
			Help: "Size of the buffer for mirrored traffic. When the buffer is full, connections leave the sample with reason buffer; clients are never delayed."}, 16<<20, 1<<20, 1<<30),
		CPU: r.Float(knob.Spec{Name: "tap.cpu_percent_max", Unit: "percent", Risk: knob.Low,
			Help: "Maximum estimated CPU use of a tee, as a share of one core. After two seconds above this limit, the sample is halved with reason cpu."}, 5, 0.1, 1000),
		Rate: r.Bytes(knob.Spec{Name: "tap.bytes_rate_max", Risk: knob.Low,
			Help: "Maximum bytes per second that a tee mirrors. After two seconds above this limit, the sample is halved with reason rate."}, 64<<20, 64<<10, 1<<40),
		Stall: r.Duration(knob.Spec{Name: "tap.stall_timeout", Risk: knob.Low,
			Help: "A tee ends with reason stalled if its reader reads nothing for this long."}, 10*time.Second, 100*time.Millisecond, 10*time.Minute),
	}
	k.onSample = func(f func()) { r.OnChange("tap.sample_percent", func(knob.State) { f() }) }
	return k
}
