// Package capacity multiplies mirrored or recorded traffic in steps until a shadow misses a goal, and names the
// resource that ran out. run.go, traffic.go and probes.go do the I/O. The search and the verdict are pure functions of the steps.
package capacity

import (
	"github.com/pushfleet/pushfleet/pushctl/experiment/fidelity"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
)

// Step is the measurement at one load. Figures in cores are seconds per second.
type Step struct {
	Copies  int     `json:"copies"`            // of each sampled connection
	Load    float64 `json:"load"`              // multiple of the source node's whole traffic
	Missed  string  `json:"missed,omitempty"`  // how the goal was missed; empty if it was met
	Failure string  `json:"failure,omitempty"` // why the shadow could not be measured

	Connections    int64   `json:"connections"`
	ConnectionsMax int64   `json:"connections_max"`
	RefusedPercent float64 `json:"refused_percent"`     // of connections, including those that the shadow closed
	Messages       float64 `json:"messages_per_second"` // that clients received
	Bytes          float64 `json:"bytes_per_second"`
	Timed          uint64  `json:"timed_messages"`
	P50            float64 `json:"p50_seconds"`
	P99            float64 `json:"p99_seconds"`
	P999           float64 `json:"p999_seconds"`
	NodeP99        float64 `json:"node_p99_seconds"` // the part of P99 that the shadow can see
	DropPercent    float64 `json:"drop_percent"`
	DropReason     string  `json:"drop_reason,omitempty"` // the most frequent
	BlockedPercent float64 `json:"blocked_write_percent"` // of the shadow's writes

	CPU         float64 `json:"cpu_cores"`
	CPULimit    float64 `json:"cpu_limit_cores"`
	Quota       bool    `json:"cpu_quota"` // CPULimit is the quota of a control group
	Loops       int     `json:"loops"`
	Throttled   float64 `json:"throttled_cores"`
	RunQueue    float64 `json:"run_queue_cores"`
	LockWait    float64 `json:"lock_wait_cores"`
	GCPercent   float64 `json:"gc_percent"` // of CPU
	Memory      int64   `json:"memory_bytes"`
	MemoryLimit int64   `json:"memory_limit_bytes"`

	Generator Generator `json:"generator"`
	Probes    *Probes   `json:"probes,omitempty"` // only if the goal was missed

	Logins   float64 `json:"logins_per_second"`
	LoginP99 float64 `json:"login_p99_seconds"`

	StoreP99 float64 `json:"store_write_p99_seconds"`

	production, shadow fidelity.Span
}

// Generator describes the process that makes the load.
type Generator struct {
	CPU            float64 `json:"cpu_cores"`
	Cores          int     `json:"cores"`
	LateP99        float64 `json:"late_p99_seconds"` // behind its schedule
	SkippedPercent float64 `json:"skipped_percent"`  // of records, because it was too late
	Full           bool    `json:"full"`             // it could not open all connections
	SameHost       bool    `json:"same_host"`        // as the shadow
}

// Probes is the evidence of the lock, GC and CPU probes. A probe that could not run is named in Missing.
type Probes struct {
	Locks   []Site   `json:"locks"` // the largest first
	CPU     []Site   `json:"cpu"`   // likewise
	GC      *GC      `json:"gc,omitempty"`
	Missing []string `json:"missing,omitempty"`

	Work []workkind.Share `json:"work,omitempty"`
}

// Site is a function and its share of the lock waits or of the CPU time.
type Site struct {
	Function string  `json:"function"`
	Percent  float64 `json:"percent"`
}

// GC is the summary of the GC probe.
type GC struct {
	Seconds  float64 `json:"seconds"`
	Cycles   uint64  `json:"cycles"`
	PauseMax float64 `json:"pause_max_seconds"`
}

// Report is the result of a test.
type Report struct {
	Source   string `json:"source"`
	Shadow   string `json:"shadow"`
	Recorded bool   `json:"recorded"`
	Goal     string `json:"goal"`
	Verdict
	Steps   []Step   `json:"steps"`             // the lowest load first
	Stopped string   `json:"stopped,omitempty"` // why the search ended early
	Notes   []string `json:"notes,omitempty"`

	Differing []report.Difference `json:"differing_knobs,omitempty"`

	Check *fidelity.Check `json:"check,omitempty"` // of the shadow against production, at about 1x
	Storm *Storm          `json:"storm,omitempty"`
}

func (s *Step) memoryShare() float64 { return ratio(s.Memory, s.MemoryLimit) }

// ratio is 0 if whole is 0.
func ratio[T int64 | uint64 | float64](part, whole T) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole)
}
