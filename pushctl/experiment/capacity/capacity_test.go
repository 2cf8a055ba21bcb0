package capacity

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/fidelity"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func healthy(copies int) Step {
	return Step{Copies: copies, Load: float64(copies), Connections: 100, ConnectionsMax: 1000, Timed: 1000, P99: 0.002, NodeP99: 0.001,
		CPU: 0.1, CPULimit: 4, Loops: 4, Memory: 100, MemoryLimit: 1000, Generator: Generator{CPU: 0.1, Cores: 4, LateP99: 0.001}}
}

func TestLimitIsNamed(t *testing.T) {
	f := func(want Limit, change func(*Step)) {
		t.Helper()
		s := healthy(2)
		s.Missed, s.P99, s.NodeP99 = "late", 0.4, 0.3
		change(&s)
		r := Report{Steps: []Step{healthy(1), s}}
		r.Verdict = judge(r.Steps)
		text := strings.Join(r.Lines(table.Style{}), "\n")
		if r.Limit != want || r.Holds != 1 || r.Misses != 2 || strings.Contains(text, "at least") != want.OfSetup() {
			t.Errorf("got %s, want %s:\n%s", r.Limit, want, text)
		}
	}
	f(LimitUnsure, func(*Step) {})
	f(LimitQuota, func(s *Step) { s.Quota, s.CPULimit = true, 0.1 })
	f(LimitQuota, func(s *Step) { s.Quota, s.CPULimit, s.LockWait, s.RunQueue = true, 0.1, 2, 2 })
	f(LimitQuota, func(s *Step) { s.Quota, s.CPULimit, s.Throttled = true, 0.5, 0.3 })
	f(LimitCPU, func(s *Step) { s.CPU, s.LockWait = 3.9, 1 })
	f(LimitCPU, func(s *Step) { s.CPU, s.Loops = 1, 1 })
	f(LimitGC, func(s *Step) { s.CPU, s.GCPercent = 3.9, 40 })
	f(LimitUnsure, func(s *Step) { s.GCPercent = 40 })
	f(LimitLock, func(s *Step) { s.LockWait, s.Quota, s.CPULimit = 0.9, true, 2 })
	f(LimitMemory, func(s *Step) { s.Memory, s.CPU = 990, 4 })
	f(LimitMemory, func(s *Step) { s.Failure, s.Memory = "killed", 900 })
	f(LimitMemory, func(s *Step) { s.DropReason = "memory" })
	f(LimitUnsure, func(s *Step) { s.Failure = "killed" })
	f(LimitConnections, func(s *Step) { s.Connections, s.RefusedPercent = 1000, 20 })
	f(LimitGenerator, func(s *Step) { s.Generator.Full = true })
	f(LimitGenerator, func(s *Step) { s.Generator.SkippedPercent, s.CPU = 5, 4 })
	f(LimitGenerator, func(s *Step) { s.Generator.LateP99 = 0.3 })
	f(LimitGenerator, func(s *Step) { s.BlockedPercent, s.Generator.SameHost = 30, true })
	f(LimitDisk, func(s *Step) { s.StoreP99, s.LockWait = 0.35, 2 })
	f(LimitDisk, func(s *Step) { s.P99, s.StoreP99, s.LockWait = 17, 5, 3 })
	f(LimitLock, func(s *Step) { s.StoreP99, s.LockWait = 0.03, 2 })
	f(LimitQuota, func(s *Step) { s.Quota, s.CPULimit, s.RefusedPercent, s.StoreP99 = true, 0.13, 40, 0.3 })
	f(LimitStore, func(s *Step) { s.DropReason = "store" })
	f(LimitSharedCPU, func(s *Step) { s.RunQueue = 1 })
	f(LimitNetwork, func(s *Step) { s.BlockedPercent = 30 })
	f(LimitNetwork, func(s *Step) { s.NodeP99 = 0.001 })
}

func TestResultNamesDoubtsAndWork(t *testing.T) {
	s := healthy(9)
	s.Missed, s.CPU = "late", 4
	s.Probes = &Probes{Work: workkind.Times{workkind.Handshakes: 3, workkind.Requests: 1}.Shares()}
	r := Report{Steps: []Step{healthy(8), s}, Check: &fidelity.Check{CPURatio: 0.75, Doubts: []fidelity.Doubt{{Reason: "links", Direction: fidelity.Lower}}}}
	r.Verdict = judge(r.Steps)
	f := func(want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(strings.Join(r.Lines(table.Style{}), " ")), " "); !strings.Contains(got, want) {
			t.Errorf("want %q in: %s", want, got)
		}
	}
	f("Production may do worse: links. Plan with about 6x instead.")
	f("publish requests 25 % batches cost less")
	r.Steps = r.Steps[1:]
	r.Storm = &Storm{Storm: drive.Storm{Clients: 48_000, Seconds: 40}, Rate: 1200}
	r.Limit, r.Reason = r.Storm.limit(&s)
	f("All 48,000 clients were back after 40")
	f("worse: links. The limit is the CPU time for TLS handshakes, at 1,200 logins/s.")
}

func TestStormNeedsEvidence(t *testing.T) {
	f := func(text string, storm Storm, s Step, want string, wantUnsure bool) {
		t.Helper()
		goal, err := ParseGoal(text)
		if err != nil {
			t.Fatal(err)
		}
		if how, unsure := storm.missed(&s, goal); !strings.Contains(how, want) || (how == "") != (want == "") || unsure != wantUnsure {
			t.Errorf("%s, %+v: got %q and %t", text, storm, how, unsure)
		}
	}
	f("latency.p99 < 1s", Storm{}, healthy(1), "", false)
	f("latency.p99 < 1s", Storm{}, Step{Timed: 1}, "", true)
	f("login.p99 < 1s", Storm{}, Step{}, "", false)
	f("login.p99 < 1s", Storm{}, Step{LoginP99: 2}, "login.p99", false)
	f("latency.p99 < 1s", Storm{refusedBefore: 40}, healthy(1), "failed before the storm", false)
}

func TestGoalChecksUnits(t *testing.T) {
	for _, text := range []string{"drops < 5/s", "latency.p99 < 5%"} {
		if _, err := ParseGoal(text); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}

func TestGoal(t *testing.T) {
	f := func(text, want string, change func(*Step)) {
		t.Helper()
		goal, err := ParseGoal(text)
		if err != nil {
			t.Fatal(err)
		}
		s := healthy(1)
		change(&s)
		if got := missed(&s, goal); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	const fast = "latency.p99 < 50ms"
	f(fast, "", func(*Step) {})
	f(fast, "latency.p99", func(s *Step) { s.P99 = 0.06 })
	f(fast+" || latency.p50 < 1s", "drops", func(s *Step) { s.DropPercent = 1 })
	f("drops < 2%", "", func(s *Step) { s.DropPercent = 1 })
	f(fast, "no message", func(s *Step) { s.Timed = 0 })
	f(fast, "connections", func(s *Step) { s.RefusedPercent = 2 })
	f(fast, "memory", func(s *Step) { s.Memory = 985 })
	f(fast, "not reached", func(s *Step) { s.Generator.Full = true })
}

// simulate searches a node that holds limit copies.
func simulate(start, most, limit int, memoryPerCopy int64) (steps []Step) {
	for copies := start; copies > 0; copies = nextCopies(steps, most) {
		s := healthy(copies)
		s.Memory += memoryPerCopy * int64(copies)
		if copies > limit || s.memoryShare() >= memoryFull {
			s.Missed = "yes"
		}
		steps = append(steps, s)
		slices.SortFunc(steps, func(a, b Step) int { return a.Copies - b.Copies })
	}
	return steps
}

func TestSearchBracketsEveryLimit(t *testing.T) {
	for limit := range 1000 {
		steps := simulate(20, 1000, limit, 0)
		v := judge(steps)
		if v.Holds > float64(limit) || v.Misses <= float64(limit) || v.Misses > max(v.Holds*resolution, v.Holds+1) || len(steps) > 11 {
			t.Fatalf("limit %d: %+v after %d steps", limit, v, len(steps))
		}
	}
	if v := judge(simulate(1, 50, 1000, 0)); v.Holds != 50 || v.Limit != LimitNone {
		t.Errorf("without a limit: %+v", v)
	}
}

func TestSearchApproachesMemoryFromBelow(t *testing.T) {
	for perCopy := range int64(20) {
		steps := simulate(1, 1000, 1000, 1+perCopy)
		highest := steps[len(steps)-1]
		if v := judge(steps); v.Limit != LimitMemory || highest.Memory > highest.MemoryLimit {
			t.Errorf("%d bytes per copy: %+v, with up to %d bytes", 1+perCopy, v, highest.Memory)
		}
	}
}

func TestStepCoversOnlyItsOwnTime(t *testing.T) {
	at := func(n uint64) *sample {
		return &sample{at: time.Unix(int64(10*n), 0), timing: &drive.Timing{}, counts: drive.Counts{Frames: 90 * n, Sockets: 8, Failed: 1, Lost: 3, EndedHere: map[string]int64{"4100 slow": 2}},
			stats:     &pushdapi.Stats{DroppedBy: map[string]uint64{"overflow": 10 * n, "duplicate": 50 * n}},
			resources: &pushdapi.Resources{Cores: 2, QuotaCores: 1, CPUSeconds: float64(5 * n), LockWaitSeconds: float64(n)}}
	}
	from, to := at(1), at(2)
	from.timing.Latency.Record(5e9)
	to.timing.Latency.Record(5e9)
	to.timing.Latency.Record(1e6)
	var s Step
	s.fill(from, to)
	if s.Messages != 9 || s.RefusedPercent != 20 || s.DropPercent != 10 || s.DropReason != "overflow" || s.CPU != 0.5 || s.CPULimit != 1 || s.LockWait != 0.1 || s.Timed != 1 || s.P99 > 0.002 {
		t.Errorf("%+v", s)
	}
}

// partialSource has a lock probe and a CPU probe.
type partialSource struct{ probe.Source }

func (partialSource) Locks(context.Context, probe.LockOptions) (*probe.LockReport, error) {
	return &probe.LockReport{}, nil
}

func (partialSource) CPU(context.Context, probe.CPUOptions) (*probe.CPUReport, error) {
	return &probe.CPUReport{Functions: []probe.Function{{Func: "example.com/a.cold", Own: 1}, {Func: "example.com/a.hot", Own: 3}}}, nil
}

func (partialSource) GC(context.Context, probe.GCOptions) (*probe.GCReport, error) {
	return nil, probe.ErrNoService
}

func TestProbesReportFindingsAndGaps(t *testing.T) {
	got := strings.Join(runProbes(t.Context(), partialSource{}).sentences(), " ")
	for _, want := range []string{"no waits", "% a.hot, 25", "pushctl-probe.socket"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from %q", want, got)
		}
	}
}

func TestPlotWithoutAMeasuredStep(t *testing.T) {
	r := Report{Steps: []Step{{Copies: 1, Load: 1, Missed: "killed", Failure: "killed"}}}
	r.Verdict = judge(r.Steps)
	if err := r.Sheet().WriteHTML(io.Discard); err != nil {
		t.Error(err)
	}
}

func TestThinEvidenceIsNoted(t *testing.T) {
	f := func(s Step, want string) {
		t.Helper()
		got := strings.Join(caveats([]Step{s}), "; ")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(Step{Copies: 2, Load: 2, Connections: 2, Timed: 100}, "")
	f(Step{Copies: 2, Load: 2, Connections: 2, Timed: 9}, "only 9 messages")
	f(Step{Copies: 20, Load: 1, Connections: 10_000, Timed: 100}, "")
	f(Step{Copies: 20, Load: 1, Connections: 1000, Timed: 100}, "only 50 connections")
}

func TestCopiesStayWithinTheMaximum(t *testing.T) {
	f := func(load, share float64, want int) {
		t.Helper()
		if got := copiesWithin(load, share); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
	f(4, 0.895, 4)
	f(0.3, 0.1, 3)
	f(0.5, 1, 1)
}
