package recorder

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs say what is recorded, how much of it is kept, and when to look closer.
type Knobs struct {
	On         *knob.Bool
	Bytes      *knob.Int      // of the 1 s ring
	Keep       *knob.Duration // of the 1 s ring
	LongBytes  *knob.Int      // of the 10 s ring
	LongKeep   *knob.Duration
	BurstBytes *knob.Int // of the 100 ms ring

	Before  *knob.Duration // of 100 ms looks held in memory; 0 takes none
	Burst   *knob.Duration
	Every   *knob.Duration // between two bursts
	Wait    *knob.Duration // in a queue; 0 never triggers
	Sched   *knob.Duration // for a processor; 0 never triggers
	Bundles *knob.Int
	Bundle  *knob.Int      // bytes of one
	Trace   *knob.Duration // of the execution trace in a bundle; 0 takes none
}

// beforeMax bounds what is held in memory: 100 looks.
const beforeMax = 10 * time.Second

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		On: r.Bool(knob.Spec{Name: "recorder.on", Risk: knob.Low,
			Help: `If on, the node records all metrics once a second. You can read the records with the command "pushctl rec".`}, true),
		Bytes: r.Bytes(knob.Spec{Name: "recorder.bytes_max", Risk: knob.Low,
			Help: "Limit on the disk space for metrics recorded at 1 s resolution. The oldest records are deleted first."}, 64<<20, 1<<20, 16<<30),
		Keep: r.Duration(knob.Spec{Name: "recorder.keep", Risk: knob.Low,
			Help: `How long metrics recorded at 1 s resolution are kept, provided that they fit in "recorder.bytes_max".`}, 24*time.Hour, time.Minute, 366*24*time.Hour),
		LongBytes: r.Bytes(knob.Spec{Name: "recorder.long_bytes_max", Risk: knob.Low,
			Help: "Limit on the disk space for metrics recorded at 10 s resolution."}, 96<<20, 1<<20, 16<<30),
		LongKeep: r.Duration(knob.Spec{Name: "recorder.long_keep", Risk: knob.Low,
			Help: `How long metrics recorded at 10 s resolution are kept, provided that they fit in "recorder.long_bytes_max".`}, 14*24*time.Hour, time.Minute, 366*24*time.Hour),
		BurstBytes: r.Bytes(knob.Spec{Name: "recorder.burst_bytes_max", Risk: knob.Low,
			Help: "Limit on the disk space for the high-resolution (100 ms) recordings of slowdowns."}, 8<<20, 1<<20, 1<<30),
		Before: r.Duration(knob.Spec{Name: "recorder.before", Risk: knob.Low,
			Help: "How far back the high-resolution recording of a slowdown reaches. To provide this history, the node samples its metrics every 100 ms whenever it uses more than 10% of a core. With a value of 0, it samples only once a second."},
			5*time.Second, 0, beforeMax),
		Burst: r.Duration(knob.Spec{Name: "recorder.burst", Risk: knob.Low,
			Help: "How long the node records all metrics every 100 ms after it detects a slowdown. A value of 0 turns off both these recordings and diagnostic bundles."}, 10*time.Second, 0, 10*time.Minute),
		Every: r.Duration(knob.Spec{Name: "recorder.burst_every", Risk: knob.Low,
			Help: "Minimum time between the starts of two high-resolution recordings (bursts)."}, 10*time.Minute, time.Second, 24*time.Hour),
		Wait: r.Duration(knob.Spec{Name: "recorder.trigger_wait", Risk: knob.Low,
			Help: "The node starts a high-resolution recording when a message has been queued for this long. A value of 0 turns this check off."}, 10*time.Second, 0, time.Hour),
		Sched: r.Duration(knob.Spec{Name: "recorder.trigger_sched", Risk: knob.Low,
			Help: "The node starts a high-resolution recording when the p99 scheduler latency, measured over one second, reaches this value. A value of 0 turns this check off."}, 20*time.Millisecond, 0, time.Minute),
		Bundles: r.Int(knob.Spec{Name: "recorder.bundles_max", Unit: "bundles", Risk: knob.Low,
			Help: "Number of diagnostic bundles (profiles and metrics from a slowdown) that the node keeps. A value of 0 turns bundles off."}, 20, 0, 1000),
		Bundle: r.Bytes(knob.Spec{Name: "recorder.bundle_bytes_max", Risk: knob.Low,
			Help: "Maximum size of a diagnostic bundle, which the node saves when it detects a slowdown. The bundle includes a list of any parts that did not fit."}, 8<<20, 64<<10, 256<<20),
		Trace: r.Duration(knob.Spec{Name: "recorder.trace", Risk: knob.Medium,
			Help: "Duration of the Go execution trace in a diagnostic bundle. Tracing costs about 10% more CPU while it runs. A value of 0 turns tracing off."}, 2*time.Second, 0, 10*time.Second),
	}
}
