package capacity

import (
	"fmt"
	"math"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Limit names the resource that ran out.
type Limit string

// The limits. The last three belong to the test setup, so the shadow may hold more.
const (
	LimitNone        Limit = "none" // the goal was never missed
	LimitUnsure      Limit = "unsure"
	LimitMemory      Limit = "memory"
	LimitConnections Limit = "connections"
	LimitQuota       Limit = "cpu_quota"
	LimitCPU         Limit = "cpu"
	LimitGC          Limit = "gc"
	LimitLock        Limit = "lock"
	LimitDisk        Limit = "disk"
	LimitStore       Limit = "store"
	LimitKnob        Limit = "knob" // only in a storm
	LimitSharedCPU   Limit = "shared_cpu"
	LimitGenerator   Limit = "generator"
	LimitNetwork     Limit = "network"
)

// OfSetup reports whether the limit lies outside the shadow.
func (l Limit) OfSetup() bool { return l == LimitSharedCPU || l == LimitGenerator || l == LimitNetwork }

func (l Limit) ofCPU() bool { return l == LimitCPU || l == LimitQuota || l == LimitGC }

// Verdict is the headroom and its cause.
type Verdict struct {
	Holds  float64 `json:"holds"`  // the highest load that met the goal; 0 for none
	Misses float64 `json:"misses"` // the lowest load that missed it; 0 for none
	Limit  Limit   `json:"limit"`
	Reason string  `json:"reason,omitempty"`
}

// A resource counts as the limit from these values on. Queues grow well before a resource is used in full.
const (
	saturated    = 0.8  // of a limit
	loginsPaced  = 0.65 // of a quota, part of which a node keeps from logins
	waitingHigh  = 0.2  // cores of waiting for locks or for the quota
	runQueueHigh = 0.5  // cores
	storeSlow    = 0.02 // seconds for a write
	storeStuck   = 1.0  // seconds that explain any latency, because inbox.timeout caps the measured time
	gcHigh       = 25.0 // percent of the CPU time
	blockedHigh  = 5.0  // percent of writes, beyond those at the lowest load
)

func judge(steps []Step) Verdict {
	v := Verdict{Limit: LimitNone}
	met, failed := bracket(steps)
	if met != nil {
		v.Holds = met.Load
	}
	if failed == nil {
		return v
	}
	v.Misses = failed.Load
	v.Limit, v.Reason = limitOf(failed, steps)
	return v
}

// limitOf tries causes before their effects: a process without memory burns CPU, and a process without CPU holds
// its locks longer.
func limitOf(s *Step, steps []Step) (Limit, string) {
	g := &s.Generator
	projected := projectMemory(steps, s.Copies)
	loginsFail := s.RefusedPercent > refusedMax || s.LoginP99 > loginMax
	throttled := s.Quota && (loginsFail && s.CPU >= loginsPaced*s.CPULimit || s.CPU >= saturated*s.CPULimit || s.Throttled >= waitingHigh)
	busy := s.CPU >= saturated*min(s.CPULimit, float64(s.Loops))
	switch {
	case g.Full:
		return LimitGenerator, fmt.Sprintf("The limit is the generator, which can open only %s connections. Raise ulimit -n and net.ipv4.ip_local_port_range.", units.Count(s.Connections))
	case g.SkippedPercent > skippedMax:
		return LimitGenerator, fmt.Sprintf("The limit is the generator, which skipped %s of the traffic. Run pushctl on a faster machine.", units.Percent(g.SkippedPercent))
	case s.memoryShare() >= memoryFull:
		return LimitMemory, fmt.Sprintf("The limit is memory: %s of %s are in use.", units.Bytes(s.Memory), units.Bytes(s.MemoryLimit))
	case s.Failure != "" && max(projected, s.memoryShare()) >= saturated:
		return LimitMemory, fmt.Sprintf("The limit is probably memory: this load needs about %s of %s.", percent(max(projected, s.memoryShare())), units.Bytes(s.MemoryLimit))
	case s.Failure != "":
		return LimitUnsure, "The limit is unknown. See the shadow's log."
	case s.RefusedPercent > refusedMax && ratio(s.Connections, s.ConnectionsMax) >= saturated:
		return LimitConnections, fmt.Sprintf("The limit is the knob conns.max, which allows %s connections.", units.Count(s.ConnectionsMax))
	case (throttled || busy) && s.GCPercent >= gcHigh:
		return LimitGC, fmt.Sprintf("The limit is garbage collection, which takes %s of the CPU time. See the knobs gc.percent and gc.memory_limit.", units.Percent(s.GCPercent))
	case throttled:
		return LimitQuota, fmt.Sprintf("The limit is the CPU quota of %.3g cores, of which the shadow used %s on average.", s.CPULimit, percent(min(s.CPU/s.CPULimit, 1)))
	case !busy && s.StoreP99 >= min(max(s.P99/2, storeSlow), storeStuck): // the store holds its locks while it waits for the disk
		return LimitDisk, fmt.Sprintf("The limit is the disk: the store needs up to %s for a write, with CPU time to spare. Use a faster disk, a longer --inbox-sync or more shards.", units.Seconds(s.StoreP99))
	case !busy && s.DropReason == push.DropStore.String():
		return LimitStore, "The limit is the store, which refuses messages. See the knobs inbox.bytes_max, inbox.writes_max and inbox.timeout."
	case s.LockWait >= waitingHigh*max(s.CPU, 1) && s.CPU < saturated*s.CPULimit:
		return LimitLock, "The limit is a lock, not the CPU: " + lockEvidence(s)
	case busy:
		return LimitCPU, fmt.Sprintf("The limit is the CPU: the shadow used %.3g of %.3g cores, with %s.", s.CPU, s.CPULimit, units.Plural(s.Loops, "event loop"))
	case s.DropReason == "memory":
		return LimitMemory, "The limit is the memory for messages. See the knob memory.message_bytes_max."
	}
	return outsideLimit(s, steps)
}

// outsideLimit explains a missed goal although the shadow had resources left.
func outsideLimit(s *Step, steps []Step) (Limit, string) {
	g := &s.Generator
	blocked := len(steps) > 0 && s.BlockedPercent-steps[0].BlockedPercent >= blockedHigh
	// Without drops and refusals, the latency must have missed the goal.
	late := s.Timed > 0 && s.DropPercent == 0 && s.RefusedPercent <= refusedMax
	switch {
	case late && g.LateP99 >= s.P99/2, g.CPU >= saturated, blocked && g.SameHost: // one thread reads all connections
		return LimitGenerator, fmt.Sprintf("The limit is the generator, which used %.2g cores and ran up to %s late. Run pushctl on a faster or less busy machine.", g.CPU, units.Seconds(g.LateP99))
	case s.RunQueue >= runQueueHigh*max(s.CPU, 1):
		return LimitSharedCPU, fmt.Sprintf("The limit is a shared CPU: the shadow waited %s per second for cores that other processes used. Give it its own machine.", units.Seconds(s.RunQueue))
	case !g.SameHost && (blocked || late && s.NodeP99 < s.P99/4):
		return LimitNetwork, fmt.Sprintf("The limit is the network, at %s: messages spent %s of %s in the shadow, and %s of its writes were blocked. Run pushctl closer to the shadow.",
			units.ByteRate(s.Bytes), units.Seconds(s.NodeP99), units.Seconds(s.P99), units.Percent(s.BlockedPercent))
	}
	return LimitUnsure, fmt.Sprintf("The limit is unknown: no measured resource ran out. Hold this load with --amplify %d in tee start or tee replay, and run pushctl top on the shadow.", s.Copies)
}

// caveats warns if the headroom rests on too little traffic.
func caveats(steps []Step) (notes []string) {
	s, _ := bracket(steps)
	if s == nil {
		return nil
	}
	if s.Timed < 100 { // too few for a p99
		notes = append(notes, fmt.Sprintf("the latency at %s rests on only %s: use a longer --step", loadText(s.Load), units.Plural(s.Timed, "message")))
	}
	sampled, share := max(s.Connections/int64(s.Copies), 1), s.Load/float64(s.Copies)
	margin := 2 * math.Sqrt((1-share)/float64(sampled)) // two standard errors of a binomial count
	if margin > resolution-1 {
		notes = append(notes, fmt.Sprintf("the sample has only %s, so the loads may be off by %s or more: use a larger --sample", units.Plural(sampled, "connection"), percent(margin)))
	}
	return notes
}

func lockEvidence(s *Step) string {
	if s.Probes == nil || len(s.Probes.Locks) == 0 {
		return fmt.Sprintf("goroutines waited %s per second.", units.Seconds(s.LockWait))
	}
	top := s.Probes.Locks[0]
	return fmt.Sprintf("%s of the waiting is in %s.", units.Percent(top.Percent), top.Function)
}

func percent(share float64) string { return units.Percent(100 * share) }
