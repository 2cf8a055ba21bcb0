package selfprobe

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

// NewInterval declares the knob for CheckerConfig.Interval.
func NewInterval(r *knob.Registry) *knob.Duration {
	return r.Duration(knob.Spec{Name: "check.interval", Risk: knob.Low,
		Help: `Time between the checks in which a node fetches a test message through the client listeners of the next node, or through its own. The command "pushctl status" shows the results. A value of 0 turns off the checks by and of this node.`},
		5*time.Second, 0, time.Minute)
}
