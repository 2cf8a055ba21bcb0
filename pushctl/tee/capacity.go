package tee

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/capacity"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
)

const (
	capacityStep = 30 * time.Second
	loadMax      = 100_000
)

func teeCapacityCommand(e *app.Env) *cli.Command {
	toShadow := slices.DeleteFunc(shadowFlags(), func(f cli.Flag) bool { return f.Names()[0] == "amplify" })
	return &cli.Command{
		Name: "capacity", Usage: "find out how much more traffic a node can take",
		UsageText: "pushctl tee capacity --from ADDR --to ADDR [--goal CONDITION]\npushctl tee capacity RECORDING --to ADDR [--goal CONDITION]",
		Description: `This command multiplies live or recorded traffic on a shadow (test) node. It doubles the load until the goal is missed, and then narrows the limit down to 10%, or to one copy of the sample. It reports the headroom, the resource that ran out, and the findings of the lock, GC and CPU probes. A load of 1x is the whole traffic of the mirrored node, whatever the sample is. The shadow runs with the knobs of the mirrored node.

First, it compares the work and the CPU time of both nodes at 1x. If they differ, the result says whether production may do better or worse.

The default goal is "latency.p99 < 100ms". A goal can use latency.p50, latency.p99, latency.p999, login.p99 and drops. Unless it names login.p99, logins may take 2s. Unless it names drops, it includes "drops < 0.1%". A step also fails if the memory is 98% full, or if over 1% of the connections fail. The shadow may be killed for lack of memory, so keep it off production machines.

With --storm, the clients reconnect at once at the load of --start, as after the loss of a node or a load balancer. One in 20 stays connected. The storm fails if those miss the goal, or if the others are not back within 5 minutes. login.p99 then includes their retries.

The exit status is 0 if the shadow holds at least 1x, and 1 if it does not or the test cannot start. It is 3 if the search ended early, if a storm had too few messages to judge, or if the limit was the generator, the network or a shared CPU.

  pushctl tee capacity --from gw-1 --to lab-1
  pushctl tee capacity --from gw-1 --to lab-1 --goal 'latency.p99<50ms'
  pushctl tee capacity --storm --from gw-1 --to lab-1 --start 2x
  pushctl tee capacity evening.tee --to lab-1 --start 4x -o json`,
		Flags: app.Flags(mirrorFlags(), toShadow,
			&cli.StringFlag{Name: "goal", Usage: "require `CONDITION` at each load", Value: "latency.p99 < 100ms"},
			&cli.StringFlag{Name: "start", Usage: "start at `LOAD`", Value: "1x"},
			&cli.StringFlag{Name: "max", Usage: "stop at `LOAD`", Value: "1000x"},
			&cli.GenericFlag{Name: "step", Usage: "measure each load for `TIME` (default: 30s)", Value: new(app.Span)},
			&cli.GenericFlag{Name: "skip", Usage: "skip the first `TIME` of the recording", Value: new(app.Span)},
			&cli.BoolFlag{Name: "storm", Usage: "measure a reconnect storm instead of the headroom"},
			&cli.BoolFlag{Name: "no-probe", Usage: "do not run probes on the shadow"},
			&cli.StringFlag{Name: "report", Usage: "write the plots to `FILE`, which ends in .html or .png; \"none\" writes no file", Value: "capacity.html"},
			allowFlag("cpu, p99 or drops (of the production node)")),
		Action: onTraffic(e, teeCapacity),
	}
}

func teeCapacity(t *teeing) error {
	o, err := t.capacityOptions()
	if err != nil {
		return err
	}
	file, err := t.plotFile()
	if err != nil {
		return err
	}
	source, err := t.capacitySource(o.Step)
	if err != nil {
		return err
	}
	o.Traffic = source.traffic
	shadow, err := t.capacityShadow(&o, source.node)
	if err != nil {
		return err
	}
	r, err := capacity.Run(t.c.Context, o)
	if err != nil {
		return t.hint(err)
	}
	r.Source, r.Shadow, r.Recorded = source.name, shadow, source.node == nil
	err = t.Print(app.One(r, func() []string { return r.Lines(t.Style) }))
	if err != nil {
		return err
	}
	write := r.Sheet().WriteHTML
	if strings.HasSuffix(file, ".png") {
		write = r.Sheet().WritePNG
	}
	err = t.WriteFile(file, app.Shared, write)
	if err != nil {
		return err
	}
	if file != "" && t.ForPeople() {
		fmt.Fprintln(t.Out, "Report: "+app.Quoted(file))
	}
	return capacityStatus(r)
}

// capacityStatus returns the error that sets the exit status.
func capacityStatus(r *capacity.Report) error {
	switch {
	case r.Stopped != "" || r.Limit.OfSetup() || r.Storm != nil && r.Storm.Unsure:
		return app.Told(app.Partial(errors.New("the limit of the shadow was not found")))
	case r.Storm != nil && r.Misses > 0, r.Storm == nil && r.Holds < 1 && r.Limit != capacity.LimitNone:
		return app.Told(errors.New("the shadow cannot hold the traffic"))
	}
	return nil
}

func (t *teeing) capacityOptions() (o capacity.Options, err error) {
	o.Step = t.span("step", capacityStep)
	o.Progress = (&app.Progress{Options: t.Options}).Tell
	o.Storm = t.c.Bool("storm")
	if o.Storm && t.c.IsSet("max") {
		return o, app.Usagef("--max does not apply to --storm: choose the load with --start")
	}
	o.Goal, err = capacity.ParseGoal(t.c.String("goal"))
	if err != nil {
		return o, app.Usagef("--goal: %w", err)
	}
	o.Start, err = t.load("start")
	if err != nil {
		return o, err
	}
	o.Max, err = t.load("max")
	if err == nil && o.Start > o.Max {
		err = app.Usagef("--start %gx is above --max %gx: raise --max", o.Start, o.Max)
	}
	return o, err
}

func (t *teeing) load(flag string) (float64, error) {
	text := t.c.String(flag)
	v, err := quantity.Between(text, quantity.Factor, 0.01, loadMax)
	if err != nil {
		return 0, app.Usagef("--%s %s: expected 0.01x to %dx, for example 4x", flag, text, loadMax)
	}
	return v, nil
}

// plotFile returns "" if no plot is wanted.
func (t *teeing) plotFile() (string, error) {
	name := t.c.String("report")
	if name == "" || name == "none" {
		return "", nil
	}
	if !strings.HasSuffix(name, ".png") {
		name = strings.TrimSuffix(name, ".html") + ".html"
	}
	if err := app.Writable(name); err != nil {
		return "", app.Usagef("--report: %w", err)
	}
	return name, nil
}

// trafficSource is the node or the recording whose traffic is multiplied.
type trafficSource struct {
	traffic capacity.Traffic
	name    string
	node    *pushdapi.Client // nil for a recording
}

func (t *teeing) capacitySource(step time.Duration) (s trafficSource, err error) {
	if err := t.checkSourceFlags("allow"); err != nil {
		return s, err
	}
	if t.c.Args().Present() {
		return t.recordedSource(t.c.Args().First(), step)
	}

	o, err := t.asked()
	if err != nil {
		return s, err
	}
	s.node, s.name, err = t.named("from", "no production node or recording given")
	if err != nil {
		return s, err
	}
	if err := t.widenSample(&o, s.node); err != nil {
		return s, err
	}
	o.Production = s.node
	s.traffic = capacity.Live{Options: o}
	return s, nil
}

// widenSample raises the default sample of a small node.
func (t *teeing) widenSample(o *experiment.Options, from *pushdapi.Client) error {
	if t.c.IsSet("sample") {
		return nil
	}
	stats, err := from.Stats(t.c.Context)
	if err != nil {
		return fmt.Errorf("count the connections of %s: %w", from.Addr(), err)
	}
	o.Query.Sample = max(o.Query.Sample, sampleFor(stats.Connections.Total))
	return nil
}

// sampleFor returns the percentage of a node's connections that is enough to represent it.
func sampleFor(connections int64) float64 {
	const enough = 200
	return float64(100 * enough / max(connections, enough))
}

func (t *teeing) recordedSource(path string, step time.Duration) (s trafficSource, err error) {
	files, length, err := t.openAtSkip(path)
	if err != nil {
		return s, err
	}
	defer files.Close()
	if needed := step + step/4 + capacity.ProbeTime; length < needed {
		return s, app.Usagef("the recording has %s of traffic, but a step needs at least %s: use a longer recording or a shorter --step", teeTime(length), teeTime(needed))
	}
	reader := teewire.NewReader(files)
	kind, _, err := reader.Next()
	if err != nil || kind != teewire.KindHead || reader.Head.Sample <= 0 {
		return s, fmt.Errorf("the start of the recording is damaged: see pushctl tee inspect %s", app.Quoted(path))
	}
	open := func() (*teewire.Files, error) {
		files, _, err := t.openAtSkip(path)
		return files, err
	}
	o, err := t.asked()
	o.Query = pushdapi.TeeQuery{Sample: reader.Head.Sample, Redact: reader.Head.Redact}
	return trafficSource{traffic: capacity.Recording{Live: capacity.Live{Options: o}, Path: path, Open: open}, name: reader.Head.Node}, err
}

// capacityShadow fills in the options that concern the shadow, and returns its name.
func (t *teeing) capacityShadow(o *capacity.Options, production *pushdapi.Client) (string, error) {
	node, name, err := t.named("to", "no shadow node given")
	if err != nil {
		return "", err
	}
	place := t.versions[node.Addr()].Place
	o.Shadow = node
	o.SameHost = place != nil && place.SameHost(pushdapi.Here())
	o.Driver = func(copies int) (*drive.Driver, error) {
		_, d, err := t.shadow("to", "clients", production, drive.Options{Amplify: copies, Measure: true, FreshIDs: true})
		return d, err
	}
	o.Probe = !t.c.Bool("no-probe")
	return name, err
}
