package admin

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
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
			Help: `Maximum number of concurrent admin requests of each kind: queries, changes, wipes, and downloads of recordings and profiles. The limit keeps these requests from taking CPU time away from the event loops. Further requests are refused with the error "busy". One extra /metrics scrape is always allowed, and /v1/stats has the same number of slots in reserve.`},
			4, 1, 256),
		Traces: r.Int(knob.Spec{Name: "admin.traces_max", Unit: "traces", Risk: knob.Low,
			Help: `Maximum number of concurrent traces. Further traces are refused with the error "busy".`}, 16, 1, 1024),
		Watches: r.Int(knob.Spec{Name: "admin.watches_max", Unit: "connections", Risk: knob.Low,
			Help: `Maximum number of connections that the command "pushctl why" can watch at the same time. Further requests are refused with the error "busy". Each connection is sampled 40 times a second.`},
			64, 1, 1024),
		Timeout: r.Duration(knob.Spec{Name: "admin.timeout", Risk: knob.Low,
			Help: "Time limit for an admin request. A trace also ends if its client reads nothing for this long."},
			5*time.Second, 100*time.Millisecond, time.Minute),
		Heartbeat: r.Duration(knob.Spec{Name: "admin.trace_heartbeat", Risk: knob.Low,
			Help: "How often a trace sends an empty line to check that its client is still connected."},
			10*time.Second, 10*time.Millisecond, 5*time.Minute),
		Mutex: r.Int(knob.Spec{Name: "profile.mutex_fraction", Unit: "waits", Risk: knob.Low,
			Help: `Sampling rate for the pprof "mutex" profile. With a value of N, one in every N lock waits is sampled. With a value of 0, sampling runs only while a profile is being taken. The rate applies to the whole process.`},
			0, 0, 1_000_000),
		Block: r.Duration(knob.Spec{Name: "profile.block_rate", Risk: knob.Low,
			Help: `Sampling interval for the pprof "block" profile. One sample is taken each time goroutines have been blocked on channels or locks for this long in total. With a value of 0, sampling runs only while a profile is being taken. Very short intervals cost CPU time, but 10µs is safe.`},
			0, 0, time.Second),
	}
}
