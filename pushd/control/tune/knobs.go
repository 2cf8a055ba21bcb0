package tune

import (
	"fmt"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Knobs are the hot settings of the process.
type Knobs struct {
	Percent  *knob.Int  // of the garbage collector
	Limit    *knob.Int  // bytes, 0 none
	Hold     *knob.Int  // messages, 0 off
	LogLevel *knob.Enum // index into levels
}

// limitMin is the smallest memory limit: below it collections would follow one
// another without rest.
const limitMin = 16 << 20

// percentMax stands for a collector that only a memory limit starts.
const percentMax = 100_000

// lookEvery is how often backlog and heap are looked at while the collector
// may be held back.
const lookEvery = 50 * time.Millisecond

// levels are the values of log.level.
func levels() []string { return []string{"debug", "info", "warn", "error"} }

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	k := Knobs{
		Percent: r.Int(knob.Spec{Name: "gc.percent", Unit: "percent", Risk: knob.Medium,
			Help: "Percentage by which the heap must grow to trigger a garbage collection. It applies only to the part that a collection must scan, and so not to the buffers of the store. The environment variable GOGC sets the initial value. Higher values use less CPU and more memory. Connections and messages are outside the Go heap."}, 200, 1, percentMax),
		Limit: r.Bytes(knob.Spec{Name: "gc.memory_limit", Risk: knob.High,
			Help: "Soft memory limit of the Go runtime. The environment variable GOMEMLIMIT sets the initial value. Memory for connection state, queues and messages does not count towards this limit. A value of 0 means no limit. A limit that is smaller than the live heap wastes CPU time."}, 0, 0, 1<<50),
		Hold: r.Int(knob.Spec{Name: "gc.hold_while_backlog", Unit: "messages", Risk: knob.High,
			Help: `Garbage collection is paused when more than this number of messages are queued. It resumes when half of them have left the queues, or when the heap reaches 90% of "gc.memory_limit". That memory limit must be set. With a value of 0, garbage collection is never paused.`}, 0, 0, 1<<40),
		LogLevel: r.Enum(knob.Spec{Name: "log.level", Risk: knob.Low,
			Help: "Minimum level of log messages. The flag --log-level sets the initial value."}, 1, levels()),
	}
	r.Constrain("gc.memory_limit must be 0 (none) or at least 16MiB", func(v knob.Values) bool {
		return v.Int(k.Limit) == 0 || v.Int(k.Limit) >= limitMin
	})
	r.Constrain("gc.hold_while_backlog needs a gc.memory_limit: set both, or gc.hold_while_backlog=0", func(v knob.Values) bool {
		return v.Int(k.Hold) == 0 || v.Int(k.Limit) > 0
	})
	return k
}

// SetStart gives the knobs the start values that the environment and the
// configuration's log level name; settings of the knobs themselves, made
// later, win. The error ends with what to do.
func SetStart(r *knob.Registry, getenv func(string) string, logLevel string) error {
	for _, s := range []struct{ knob, value, source string }{
		{"gc.percent", percentOf(getenv("GOGC")), "env GOGC"},
		{"gc.memory_limit", limitOf(getenv("GOMEMLIMIT")), "env GOMEMLIMIT"},
		{"log.level", logLevel, "config"},
	} {
		if s.value == "" {
			continue
		}
		if _, err := r.Set(s.knob, s.value, s.source, ""); err != nil {
			return fmt.Errorf("%w (from %s)", err, s.source)
		}
	}
	return nil
}

// percentOf reads GOGC as the runtime does: what it does not understand it
// takes for the default, and less than 0 is off. Of what Go allows beyond the
// knob's range the nearest value is taken.
func percentOf(gogc string) string {
	n, err := strconv.ParseInt(gogc, 10, 32)
	switch {
	case gogc == "off" || n < 0:
		n = percentMax
	case err != nil:
		return ""
	}
	return strconv.FormatInt(min(max(n, 1), percentMax), 10)
}

func limitOf(gomemlimit string) string {
	if gomemlimit == "off" {
		return "0"
	}
	return gomemlimit
}

// Processors is the GOMAXPROCS that gives the private side processors of its own,
// so that it never takes the loops'; 0 leaves the runtime's choice. That follows
// a CPU quota, which it has found when it allows less than the machine's cores,
// and would no longer do so with a number set by hand.
func Processors(loops, cores, allowed int) int {
	if allowed < cores {
		return 0
	}
	return max(cores, loops) + 2
}
