package admin

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

// Knobs bound what operators may ask at once.
type Knobs struct {
	Concurrency *knob.Int
	Traces      *knob.Int
	Watches     *knob.Int
	Timeout     *knob.Duration
	Heartbeat   *knob.Duration
	Mutex       *knob.Int      // one of so many waits for a lock is sampled; 0 none
	Block       *knob.Duration // of waiting per sample; 0 none
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Concurrency: r.Int(knob.Spec{Name: "admin.concurrency", Unit: "requests", Risk: knob.Low,
			Help: "Maximum concurrent admin requests, which protects the event loops' CPU; further requests are refused as busy. One extra /metrics scrape is always allowed."},
			4, 1, 256),
		Traces: r.Int(knob.Spec{Name: "admin.traces_max", Unit: "traces", Risk: knob.Low,
			Help: "Maximum concurrent traces; more are refused as busy."}, 16, 1, 1024),
		Watches: r.Int(knob.Spec{Name: "admin.watches_max", Unit: "connections", Risk: knob.Low,
			Help: "Maximum connections that pushctl why can watch at the same time; more are refused as busy. Each connection is sampled 40 times a second."},
			64, 1, 1024),
		Timeout: r.Duration(knob.Spec{Name: "admin.timeout", Risk: knob.Low,
			Help: "Timeout of an admin request, and of a trace whose reader has stopped reading."},
			5*time.Second, 100*time.Millisecond, time.Minute),
		Heartbeat: r.Duration(knob.Spec{Name: "admin.trace_heartbeat", Risk: knob.Low,
			Help: "Interval of the empty lines that a trace sends to detect a dead reader."},
			10*time.Second, 10*time.Millisecond, 5*time.Minute),
		Mutex: r.Int(knob.Spec{Name: "profile.mutex_fraction", Unit: "waits", Risk: knob.Low,
			Help: "Continuous sampling for pprof mutex: one in this many lock waits. 0 samples only while a profile is being taken. The rate applies to the whole process."},
			0, 0, 1_000_000),
		Block: r.Duration(knob.Spec{Name: "profile.block_rate", Risk: knob.Low,
			Help: "Continuous sampling for pprof block: one sample per this much time blocked on channels or locks. 0 samples only while a profile is being taken. Short values cost CPU; 10µs is fine."},
			0, 0, time.Second),
	}
}
