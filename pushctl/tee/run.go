package tee

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	tee "github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// teeFor is the default time limit of an experiment.
const teeFor = 10 * time.Minute

func teeRunCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "try a setting on mirrored traffic, and get a verdict",
		UsageText: "pushctl tee run --from ADDR --set KNOB=VALUE [--to ADDR]\npushctl tee run --from ADDR --file FILE [--file FILE]… [--prune]\npushctl tee run --from ADDR --sweep KNOB=VALUE,VALUE\npushctl tee run --from ADDR --to NEW --control OLD\npushctl tee run RECORDING --set KNOB=VALUE",
		Description: `This command starts two temporary shadows (test nodes) on this machine with the production node's knobs, changes the setting on one of them, and sends both the same mirrored traffic. It compares the messages that the mirrored clients receive, and then the costs. It stops when the verdict is certain, usually within a minute, and prints the command that rolls the change out unless clients are served worse. A knob that a shadow cannot exercise never passes. Without --sample, it mirrors 5 % of the users, or about 200 connections if that is more.

With --file, it tries the knobs that "pushctl apply" would change on the mirrored node, and lists the changes that it cannot try. If there are any, the exit status is 3 at best.

With --to, it uses your own shadow, which alternates between the old and the new value. Queues carry over between such windows, so a queue setting is compared with a temporary control instead. With --to and --control, two shadows of yours run side by side, for example with different builds, and the report compares their CPU time by kind of work. Your shadows get their knobs back at the end. If pushctl is killed, run "pushctl tee stop" to restore them.

The experiment stops early if production clearly and persistently degrades: if its p99 latency rises by 5 %, its dropped messages by 0.1 %, or its CPU time per message by 3 % and by 3 % of a core in total. It also stops if a node dies, if this machine cannot keep up, or if the --stop-if condition is true. That condition can use the metrics of "pushctl knob set --help", the same metrics with the prefix "shadow.", and "cpu.rise", "p99.rise", "drops.share", "tap.cpu" and "tap.torn".

The exit status is 0 if nothing got worse, and 3 if the result is inconclusive. It is 1 if something got worse, also in a trade-off, or if the experiment had to stop.

  pushctl tee run --from gw-1 --set gc.percent=400
  pushctl tee run --from gw-1 --file fleet.toml
  pushctl tee run --from gw-1 --sweep queue.messages_max=64,256,4096
  pushctl tee run --from gw-1 --to gw-new --control gw-old --amplify 3
  pushctl tee run evening.tee --set gc.percent=400 --until-sure
  pushctl tee run --from gw-1 --to lab-1 --stop-if 'cpu.10s > 90%'`,
		Flags: app.Flags(mirrorFlags(), shadowFlags(),
			&cli.StringSliceFlag{Name: "set", Usage: "try `KNOB=VALUE` on the shadow node; repeat the flag to try several settings together"},
			&cli.StringSliceFlag{Name: "file", Usage: "try the changes of the fleet's configuration `FILE`; repeat the flag for overlays"},
			&cli.BoolFlag{Name: "prune", Usage: "with --file: also try the removal of what the files omit"},
			&cli.StringFlag{Name: "sweep", Usage: "try several values of one setting in turn, given as `KNOB=VALUE,VALUE,…`"},
			&cli.StringFlag{Name: "control", Usage: "compare with a second shadow node at `ADDR`, which gets the same traffic"},
			&cli.StringFlag{Name: "control-clients", Usage: "connect clients to the second shadow node at `ADDR`"},
			&cli.GenericFlag{Name: "for", Usage: "run for at most `TIME` (default: 10m, or 10m per value with --sweep and --to)", Value: new(app.Span)},
			&cli.BoolFlag{Name: "until-sure", Usage: "continue until no cost is unsure, for at most --for, which is then 1h by default"},
			&cli.GenericFlag{Name: "skip", Usage: "skip the first `TIME` of the recording", Value: new(app.Span)},
			&cli.GenericFlag{Name: "aa", Usage: "spend `TIME` on the initial phase with unchanged settings (default: a fifth of the time if one shadow alternates, otherwise none)", Value: new(app.Span)},
			&cli.GenericFlag{Name: "window", Usage: "compare A and B in windows of `TIME` (default: 10s if one shadow alternates, otherwise 2s)", Value: new(app.Span)},
			&cli.StringSliceFlag{Name: "stop-if", Usage: "stop when `EXPR` is true, such as 'drops.10s > 5/s'; repeatable"},
			allowFlag("cpu, p99, drops or driver (this machine is too slow)"),
			&cli.Uint64Flag{Name: "seed", Usage: "use `N` as the seed for the order of A and B", Value: 1},
			&cli.StringFlag{Name: "report", Usage: "write the report to `FILE`.html and its data to FILE.json; with the value \"none\", neither file is written", Value: "tee-TIME.html"}),
		Action: onTraffic(e, teeRun),
	}
}

// teeRun reads the flags, runs the experiment and shows what came of it.
func teeRun(t *teeing) error {
	c := t.c
	if err := t.checkSourceFlags(); err != nil {
		return err
	}
	longest := time.Duration(math.MaxInt64)
	var files *teewire.Files
	if c.Args().Present() {
		var err error
		files, longest, err = t.openAtSkip(c.Args().First())
		if err != nil {
			return err
		}
		defer files.Close()
	}
	file, err := t.planFiles()
	if err != nil {
		return err
	}
	o, err := t.experiment(longest, file)
	if err != nil {
		return err
	}
	if files != nil {
		t.useRecording(&o, files)
	}
	name, err := t.reportFile()
	if err != nil {
		return err
	}
	r, err := t.runOnShadows(o)
	if err != nil {
		return err
	}
	r.Program, r.Command = t.Version, "pushctl "+strings.Join(os.Args[1:], " ")
	r.Settings.Amplify = c.Int("amplify")
	for _, side := range []*tee.Side{&r.From, &r.To, r.Control} {
		t.identify(side)
	}
	if file != nil && r.Rollout != "" {
		r.Rollout = t.applyCommand()
	}
	if err := t.finish(r, name); err != nil || file == nil || len(file.untried) == 0 {
		return err
	}
	return app.Partial(fmt.Errorf("the tried knobs passed, but the experiment left out %s: roll the file out in steps", units.Plural(int64(len(file.untried)), "change")))
}

func (t *teeing) useRecording(o *experiment.Options, files *teewire.Files) {
	o.Production = experiment.NewRecording(t.c.Args().First(), files)
	o.Query = pushdapi.TeeQuery{Sample: files.Head.Sample, Redact: files.Head.Redact}
	if files.Head.Knobs == "" {
		t.notes = append(t.notes, "the recording is from a release before 0.8.0, so the shadows do not get production's knobs and store")
	}
}

// useNode mirrors the node of --from. It returns nil if o has a recording.
func (t *teeing) useNode(o *experiment.Options) (*pushdapi.Client, error) {
	if o.Production != nil {
		return nil, nil
	}
	from, err := t.node("from", "no production node given")
	if err != nil {
		return nil, err
	}
	o.Production = from
	return from, t.widenSample(o, from)
}

// runOnShadows runs the experiment on the named shadows, and on temporary shadows where those are missing.
func (t *teeing) runOnShadows(o experiment.Options) (*tee.Report, error) {
	o.Amplify = t.c.Int("amplify")
	from, err := t.useNode(&o)
	if err == nil && t.c.String("to") != "" {
		err = t.addNamedShadows(&o, from)
	}
	if err != nil {
		return nil, err
	}
	if !o.Plan.Beside || o.Control != nil {
		return t.run(o)
	}
	group, err := t.startShadows(&o, from)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	r, err := t.run(o)
	failure := group.Err()
	switch {
	case failure == nil:
	case err != nil:
		err = failure
	case r.Stopped != nil:
		r.Stopped.Detail = failure.Error()
	}
	return r, err
}

// experiment is what the flags ask for, without its nodes. traffic is the length of the recording.
func (t *teeing) experiment(traffic time.Duration, file *fileTrial) (experiment.Options, error) {
	c := t.c
	o, err := t.asked()
	if err != nil {
		return o, err
	}
	if file != nil {
		o.Set = file.set
	}
	for _, text := range app.Several(c, "set") {
		s, err := experiment.ParseSetting(text)
		if err != nil {
			return o, app.Usagef("--set %w", err)
		}
		if slices.ContainsFunc(o.Set, func(other experiment.Setting) bool { return other.Name == s.Name }) {
			return o, app.Usagef("--set %s: the knob is given twice; use --sweep to try several values", s)
		}
		o.Set = append(o.Set, s)
	}
	if text := c.String("sweep"); text != "" {
		if o.Sweep, err = experiment.ParseSweep(text); err != nil {
			return o, app.Misuse(err)
		}
		if slices.ContainsFunc(o.Set, func(s experiment.Setting) bool { return s.Name == o.Sweep[0].Name }) {
			return o, app.Usagef("the knob %s is given in both --sweep and --set: remove it from one of them", o.Sweep[0].Name)
		}
		if c.String("control") != "" {
			return o, app.Usagef("--sweep cannot be combined with --control: remove one of them")
		}
	}
	for _, text := range splitConditions(c.StringSlice("stop-if")) {
		x, err := experiment.ParseStop(text)
		if err != nil {
			return o, app.Usagef("--stop-if %s: %w", text, err)
		}
		o.StopIf = append(o.StopIf, x)
	}
	for _, flag := range []string{"control", "control-clients", "clients", "secret-file", "audience", "issuer"} {
		if c.String(flag) != "" && c.String("to") == "" {
			return o, app.Usagef("--%s applies only to your own shadows: add --to ADDR, or remove it", flag)
		}
	}
	if c.String("control") != "" && len(o.Set) == 0 && c.IsSet("aa") {
		return o, app.Usagef("--aa does not apply when two different shadows are compared, because there is no A/A phase: remove --aa, or test a knob with --set")
	}
	beside := c.String("to") == "" || c.String("control") != "" || t.needsTemporaryControl(&o)
	tries := max(len(o.Sweep), 1)
	if beside {
		tries = 1 // all values run at once
	}
	o.UntilSure = c.Bool("until-sure")
	length := teeFor * time.Duration(tries)
	if o.UntilSure {
		length = max(length, time.Hour)
	}
	length = t.span("for", length)
	usable := (traffic - min(5*time.Second+traffic/20, time.Minute)).Truncate(time.Second) // the clients connect first
	o.Mirror = false
	o.Plan = experiment.NewPlan(min(length, usable), t.span("aa", 0), t.span("window", 0), tries, beside, c.Uint64("seed"))
	if err := o.Plan.Check(); err != nil {
		if usable < length {
			err = fmt.Errorf("the recording has only %s of traffic after its clients have connected, which limits %w", teeTime(max(usable, 0)), err)
		}
		return o, app.Misuse(err)
	}
	return o, nil
}

// condition matches up to the next comma that is not a thousands separator.
var condition = regexp.MustCompile(`(?:[^,]|,\d)+`)

// splitConditions returns the conditions of a repeatable flag whose values may be lists.
func splitConditions(values []string) (all []string) {
	for _, v := range values {
		all = append(all, condition.FindAllString(strings.Trim(v, ", "), -1)...)
	}
	return all
}

// reportFile is the name of the page, "" for none. That it can be written is
// found out before the experiment, not behind it.
func (t *teeing) reportFile() (string, error) {
	name := t.c.String("report")
	switch name {
	case "", "none":
		return "", nil
	case "tee-TIME.html":
		name = "tee-" + t.Now().Format("2006-01-02T15-04-05") + ".html"
	}
	name = strings.TrimSuffix(strings.TrimSuffix(name, ".html"), ".json") + ".html"
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	switch {
	case errors.Is(err, os.ErrExist):
		return "", app.Usagef("--report %s already exists: choose another file", name)
	case err != nil:
		return "", app.Usagef("--report: %w", err)
	}
	f.Close()
	return name, os.Remove(name)
}

// commitShown is how much of a commit tells builds apart.
const commitShown = 7

// identify says which build a side runs: of two with one version the commit
// tells.
func (t *teeing) identify(side *tee.Side) {
	if side == nil || t.versions[side.Address] == nil {
		return
	}
	v := t.versions[side.Address]
	side.Go = v.Go
	if v.Commit != "" {
		side.Version = v.Version + " " + v.Commit[:min(len(v.Commit), commitShown)]
	}
}

// finish writes and prints a report and returns what it comes to.
func (t *teeing) finish(r *tee.Report, name string) error {
	if name != "" {
		if err := writeReport(r, name); err != nil {
			fmt.Fprintf(t.Err, "pushctl: the report could not be written: %v\n", err)
		}
	}
	shown := *r
	if t.ForPeople() {
		shown.Notes = nil // they were printed as they came
	}
	if err := printTee(t.Options, &shown, name); err != nil {
		return err
	}
	return teeResult(r)
}

// teeResult turns a report into an exit status; the screen has said why.
func teeResult(r *tee.Report) error {
	switch stopped := r.Stopped; {
	case r.Result == verdict.Fail:
		return app.Told(errors.New("the experiment failed: at least one metric got worse"))
	case stopped != nil && stopped.Reason == experiment.StopInterrupted:
		return app.Told(app.Partial(errors.New("the experiment was interrupted")))
	case stopped != nil:
		return app.Told(errors.New(stopped.Detail))
	case r.Result == verdict.Inconclusive:
		return app.Told(app.Partial(errors.New("inconclusive")))
	}
	return nil
}

func teeReportCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "report", Usage: "show the report of a finished experiment",
		UsageText: "pushctl tee report FILE.json [--report FILE.html]",
		Description: `Each experiment writes a JSON file next to its HTML report, and this file contains all of the report's data. If the file is damaged, the readable part is shown and the exit status is 1.

  pushctl tee report tee-2026-11-21T14-03-07.json
  pushctl tee report old.json --report again.html`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "report", Usage: "also write the report to `FILE`.html"}},
		Action: e.Here(1, 1, func(o *app.Options, c *cli.Context) error {
			r, damage, err := readReport(c.Args().First())
			if err != nil {
				return err
			}
			name := c.String("report")
			if name == "none" {
				name = ""
			}
			if name != "" {
				name = strings.TrimSuffix(name, ".html") + ".html"
				if err := app.WriteFile(name, app.Shared, r.WriteHTML); err != nil {
					return err
				}
			}
			if err := printTee(o, r, name); err != nil {
				return err
			}
			return damage
		}),
	}
}

// readReport reads a report; damage is what is wrong with the file of one that
// can be shown all the same.
func readReport(path string) (r *tee.Report, damage, err error) {
	if r, err = tee.Read(path); err != nil {
		return nil, nil, app.Advise(err, reportHint(path, err))
	}
	if r.Begin.IsZero() || r.End.IsZero() || r.From.Address == "" {
		return nil, nil, app.Advise(fmt.Errorf("%s: not an experiment report: the details of the mirrored traffic and its time are missing", table.Safe(path)), reportHint(path, nil))
	}
	b, err := os.ReadFile(path)
	if err == nil {
		b, err = textfile.ToUTF8(b)
	}
	if err != nil {
		return nil, nil, err
	}
	d := json.NewDecoder(bytes.NewReader(b))
	err = d.Decode(new(json.RawMessage))
	end := d.InputOffset()
	if _, more := d.Token(); err == nil && more != io.EOF {
		damage = fmt.Errorf("%s is damaged: the report ends at byte %d of %d, and the data after it is ignored", table.Safe(path), end, len(b))
	}
	return r, damage, nil
}

// reportHint says where a report is damaged, and what else there may be.
func reportHint(path string, err error) string {
	var lines []string
	if s, ok := errors.AsType[*json.SyntaxError](err); ok {
		lines = append(lines, fmt.Sprintf("  damaged           at byte %d", s.Offset))
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		lines = append(lines, "  damaged           the file is truncated")
	}
	if strings.HasSuffix(path, teewire.FileEnd) {
		lines = append(lines, "  show a recording  pushctl tee inspect "+app.Quoted(path))
	}
	page := strings.TrimSuffix(path, ".json") + ".html"
	if _, err := os.Stat(page); err == nil && page != path {
		lines = append(lines, "  HTML report       "+table.Safe(page)+" may be intact")
	}
	return strings.Join(lines, "\n")
}

// writeReport writes the page, and the data beside it.
func writeReport(r *tee.Report, name string) error {
	if err := app.WriteFile(strings.TrimSuffix(name, ".html")+".json", app.Shared, r.WriteJSON); err != nil {
		return err
	}
	return app.WriteFile(name, app.Shared, r.WriteHTML)
}

// printTee shows a report; name is where its page is, "" for nowhere.
func printTee(o *app.Options, r *tee.Report, name string) error {
	width := table.Columns
	if o.Wide() {
		width = 0
	}
	v := app.One(r, func() []string { return r.Lines(width, o.Style) })
	if err := o.Print(v); err != nil || !o.ForPeople() {
		return err
	}
	if name != "" {
		fmt.Fprintf(o.Out, "Report: %s\n", name)
	}
	if r.Rollout != "" { // on one line, so that it can be copied
		fmt.Fprintf(o.Out, "Roll out: %s\n", table.Safe(r.Rollout))
	}
	return nil
}
