package capacity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
)

const (
	copiesMax  = 100_000
	connectMax = 2 * time.Minute  // for the connections of a step to open
	recoverMax = 20 * time.Second // for the shadow to become idle after a step, or to restart
	quietMax   = 15 * time.Second // for the first message of a measurement
	stuckMax   = 5 * time.Second  // for the backlog of logins to shrink
	pollEvery  = 500 * time.Millisecond
)

// Options configure a test. All fields except SameHost, Probe and Storm are required.
type Options struct {
	Shadow   *pushdapi.Client
	SameHost bool // the shadow runs on this machine
	Traffic  Traffic
	// Driver prepares a step. It must set drive.Options.Measure.
	Driver func(copies int) (*drive.Driver, error)
	// Probe runs the probes after the measurement of a step that missed the goal, while the load continues.
	Probe      bool
	Storm      bool // instead of a search, all clients reconnect at the load Start
	Goal       *guard.Expr
	Start, Max float64       // loads
	Step       time.Duration // of each measurement, which follows a warm-up of a quarter of this time
	Progress   func(line string)
}

type test struct {
	Options
	report   Report
	played   bool // the shadow has had traffic, perhaps of a step that is being repeated
	checking bool // the step serves only the comparison with production
}

// Run searches for the highest load that meets the goal. It returns an error only if no step was measured.
func Run(ctx context.Context, o Options) (*Report, error) {
	t := &test{Options: o, report: Report{Goal: o.Goal.String()}}
	r := &t.report
	err := t.search(ctx)
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted by the user")
	}
	if len(r.Steps) == 0 {
		return nil, err
	}
	if err != nil {
		r.Stopped = err.Error()
	}
	r.Verdict = judge(r.Steps)
	if r.Storm != nil {
		r.Limit, r.Reason = r.Storm.limit(&r.Steps[0])
		return r, nil
	}
	t.note(caveats(r.Steps)...)
	return r, nil
}

func (t *test) search(ctx context.Context) error {
	r := &t.report
	share := t.Traffic.Share()
	first := min(int(math.Ceil(t.Start/share)), copiesWithin(t.Max, share))
	if err := t.checkFirst(ctx, first); err != nil {
		return err
	}
	if t.Storm {
		s, err := t.step(ctx, first, float64(first)*share)
		if err == nil {
			r.Steps = []Step{s}
		}
		return err
	}
	largest := 0.0 // the share of live traffic varies from step to step
	for copies := first; copies > 0; copies = nextCopies(r.Steps, copiesWithin(t.Max, largest)) {
		s, err := t.confirmedStep(ctx, copies, float64(copies)*share)
		if err != nil {
			return err
		}
		share = s.Load / float64(copies)
		largest = max(largest, share)
		r.Steps = append(r.Steps, s)
		slices.SortFunc(r.Steps, func(a, b Step) int { return cmp.Compare(a.Copies, b.Copies) })
	}
	return nil
}

// confirmedStep repeats a step once if it missed the goal although the shadow had resources left.
// A single stall of either machine would otherwise end the search far too low.
func (t *test) confirmedStep(ctx context.Context, copies int, load float64) (Step, error) {
	first, err := t.step(ctx, copies, load)
	if err != nil || first.Missed == "" || first.Failure != "" || first.Generator.Full {
		return first, err
	}
	limit, _ := limitOf(&first, t.report.Steps)
	if limit != LimitUnsure && !limit.OfSetup() {
		return first, nil
	}
	second, err := t.step(ctx, copies, load)
	if err == nil && second.Missed == "" {
		t.note(fmt.Sprintf("%s met the goal only when it was repeated (%s)", loadText(second.Load), first.Missed))
	}
	return second, err
}

// step plays the traffic at one load, and measures it.
func (t *test) step(ctx context.Context, copies int, load float64) (Step, error) {
	s := Step{Copies: copies, Load: load, Generator: Generator{Cores: runtime.NumCPU(), SameHost: t.SameHost}}
	err := t.awaitIdle(ctx)
	if met, failed := bracket(t.report.Steps); err != nil && ctx.Err() == nil && failed == nil && met != nil && met.memoryShare() >= saturated {
		s.Failure = "the shadow stopped responding after the previous step"
		s.Missed = s.Failure
		s.MemoryLimit = met.MemoryLimit
		return s, nil
	}
	if err != nil {
		return s, err
	}
	d, err := t.Driver(copies)
	if err != nil {
		return s, err
	}
	defer d.Close()
	t.played = true
	playing, stop := context.WithCancelCause(ctx)
	done := make(chan Played)
	go func() { // ends with playing
		played, err := t.Traffic.Play(playing, experiment.Shadow{Node: t.Shadow, Driver: d})
		stop(err)
		done <- played
	}()
	err = t.measure(playing, d, &s)
	if err != nil {
		err = cmp.Or(context.Cause(playing), err)
	}
	stop(nil)
	played := <-done
	s.Load = float64(copies) * played.Share
	t.note(played.Notes...)
	if played.Differing != nil {
		t.report.Differing = played.Differing
	}
	counts := d.Counts()
	s.production.To = cmp.Or(s.production.To, counts.Production)
	t.compare(&s)
	failure, failed := errors.AsType[shadowError](err)
	switch {
	case len(t.report.Steps) == 0 && counts.AllRefused() != nil:
		return s, counts.AllRefused()
	case failed:
		s.Failure = failure.Error()
		s.Missed = missed(&s, t.Goal)
		return s, nil
	case err == nil && s.Timed == 0 && s.DropPercent == 0 && len(t.report.Steps) == 0 && !t.checking && !t.Storm:
		return s, errors.New("no message reached a mirrored client, so there is no latency to measure: use a larger sample or a longer --step")
	}
	return s, err
}

func (t *test) measure(ctx context.Context, d *drive.Driver, s *Step) error {
	idle, err := t.sample(ctx, d)
	if err != nil {
		return err
	}
	s.Memory, s.MemoryLimit = idle.resources.MemoryBytes, idle.resources.MemoryLimitBytes
	t.awaitConnections(ctx, d, s)
	d.StartMessages()
	t.hold(ctx, s, "warming up", t.Step/4)
	from, err := t.sample(ctx, d)
	if err != nil {
		return err
	}
	s.Connections, s.Memory = from.counts.Sockets, from.resources.MemoryBytes
	t.hold(ctx, s, "measuring", t.Step)
	t.awaitMessage(ctx, d, s, from.timing.Latency.Count())
	to, err := t.sample(ctx, d)
	if err != nil {
		return err
	}
	if to.stats.ProcessSeconds < to.stats.At.Sub(idle.stats.At).Seconds() {
		return shadowError{errors.New("the shadow restarted")}
	}
	for _, at := range []*sample{from, to} {
		s.production.Add(at.counts.Production)
		s.shadow.Add(at.stats.Work)
	}
	if t.Storm && !t.checking {
		return t.storm(ctx, d, s, to)
	}
	s.fill(from, to)
	s.Missed = missed(s, t.Goal)
	if s.Missed == "" || !t.Probe || t.checking {
		return nil
	}
	t.progress(s, "goal missed, running the probes")
	s.Probes = probeNode(ctx, t.Shadow)
	return nil
}

func (t *test) sample(ctx context.Context, d *drive.Driver) (*sample, error) {
	stats, err := t.Shadow.Stats(ctx)
	var resources *pushdapi.Resources
	if err == nil {
		resources, err = t.Shadow.Resources(ctx)
	}
	if err != nil {
		return nil, shadowError{fmt.Errorf("the shadow stopped responding: %w", err)}
	}
	var own unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &own) // fails only for bad arguments
	return &sample{at: time.Now(), stats: stats, resources: resources, counts: d.Counts(), timing: d.Timing(),
		ownCPU: float64(own.Utime.Nano()+own.Stime.Nano()) / 1e9}, nil
}

// awaitIdle waits until the shadow has closed the connections of the previous step.
func (t *test) awaitIdle(ctx context.Context) error {
	if !t.played {
		return nil
	}
	for end := time.Now().Add(recoverMax); time.Now().Before(end) && ctx.Err() == nil; pause(ctx, pollEvery) {
		stats, err := t.Shadow.Stats(ctx)
		if err == nil && stats.Connections.Total == 0 && len(stats.SilentLoop) == 0 {
			return nil
		}
		t.Progress("waiting for the shadow to become idle")
	}
	return fmt.Errorf("the shadow did not recover within %s: restart it, and narrow the search with --start and --max", recoverMax)
}

// awaitConnections waits for the connections that were open when the traffic began. Others come and go all the time.
func (t *test) awaitConnections(ctx context.Context, d *drive.Driver, s *Step) {
	var joined uint64
	fewest, progressed := int64(math.MaxInt64), time.Now()
	for end := time.Now().Add(connectMax); time.Now().Before(end) && ctx.Err() == nil; pause(ctx, pollEvery) {
		c := d.Counts()
		begun := c.Sockets > 0 || c.Failed > 0 || c.Torn > 0
		if begun && c.Joined-joined <= joined/100 && d.Timing().Dialing <= c.Sockets/50 {
			return
		}
		if dialing := d.Timing().Dialing; !begun || c.Joined > joined || dialing < fewest {
			fewest = dialing
			progressed = time.Now()
		}
		if time.Since(progressed) > stuckMax {
			return
		}
		joined = c.Joined
		t.progress(s, "connecting, "+units.Count(c.Sockets)+" open")
	}
}

// awaitMessage extends a measurement in which no message has arrived yet.
func (t *test) awaitMessage(ctx context.Context, d *drive.Driver, s *Step, before uint64) {
	end := time.Now().Add(quietMax)
	for d.Timing().Latency.Count() == before && time.Now().Before(end) && ctx.Err() == nil {
		t.progress(s, "waiting for a message")
		pause(ctx, pollEvery)
	}
}

func (t *test) hold(ctx context.Context, s *Step, stage string, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && ctx.Err() == nil; {
		left := time.Until(end)
		t.progress(s, fmt.Sprintf("%s, %.0f s left", stage, math.Ceil(left.Seconds())))
		pause(ctx, min(left, time.Second))
	}
}

func (t *test) progress(s *Step, stage string) {
	line := fmt.Sprintf("step %d at %s: %s", len(t.report.Steps)+1, loadText(s.Load), stage)
	if t.checking {
		line = fmt.Sprintf("comparing with production at %s, before step 1 at %s: %s", loadText(s.Load), loadText(t.Start), stage)
	}
	met, failed := bracket(t.report.Steps)
	if met != nil {
		line += "; met at " + loadText(met.Load)
	}
	if failed != nil {
		line += "; missed at " + loadText(failed.Load)
	}
	t.Progress(line)
}

func (t *test) note(notes ...string) {
	for _, note := range notes {
		if !slices.Contains(t.report.Notes, note) {
			t.report.Notes = append(t.report.Notes, note)
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
