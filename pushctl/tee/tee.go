// Package tee has the commands that mirror live traffic to a shadow, into files
// and from there.
package tee

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	tee "github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Tee mirrors traffic to a shadow.
func Tee(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "tee", Category: "experiment", Usage: "try out changes by mirroring live traffic to a test node",
		UsageText: "pushctl tee run|capacity|start|stop|status|record|replay|inspect|report",
		Description: `A tee is a traffic mirror. It selects a share of a production node's users and copies everything that their connections send and receive to a shadow node. A shadow node is a test node without real clients, set up with "pushctl invite --shadow" or started with "pushfleetd --shadow". The production node never waits for the shadow node.

  pushctl tee run --from gw-1 --set queue.messages_max=64
  pushctl tee capacity --from gw-1 --to gw-shadow
  pushctl tee status
  pushctl tee stop`,
		BashComplete: app.Completes(typedTee),
		Subcommands: []*cli.Command{
			teeRunCommand(e), teeCapacityCommand(e), teeStartCommand(e), teeStopCommand(e), teeStatusCommand(e), teeRecordCommand(e),
			teeReplayCommand(e), teeInspectCommand(e), teeReportCommand(e),
		},
	}
}

// mirrorFlags are those of commands that mirror a node.
func mirrorFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "from", Usage: "mirror the traffic of the node at `ADDR` (a name, a socket path or host:port)"},
		&cli.StringFlag{Name: "sample", Usage: "mirror this `SHARE` of the node's users, from 0.01% to 100%", Value: "5%"},
		&cli.StringFlag{Name: "redact", Usage: "choose which `DATA` is redacted before it leaves the node: \"payload\", \"names\" (both names and payloads) or \"off\"", Value: "payload"},
	}
}

// forFlag is that of commands that mirror until somebody ends it.
func forFlag() cli.Flag {
	return &cli.GenericFlag{Name: "for", Usage: "stop after `TIME`", Value: new(app.Span)}
}

// allowFlag is that of commands that end by themselves when words hold.
func allowFlag(words string) cli.Flag {
	return &cli.StringSliceFlag{Name: "allow", Usage: "ignore the stop condition `NAME`: " + words + "; repeatable"}
}

// shadowFlags are those of commands that drive a shadow.
func shadowFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "to", Usage: "send the traffic to the shadow (test) node at `ADDR` (a name, a socket path or host:port)"},
		&cli.StringFlag{Name: "clients", Usage: "connect clients to the shadow node at `ADDR`; use this if that node reports the wrong client address"},
		&cli.IntFlag{Name: "amplify", Usage: "open `N` connections for each mirrored connection; the copies of user \"u\" are named \"u~2\", \"u~3\" and so on", Value: 1},
		&cli.StringFlag{Name: "secret-file", Usage: "sign tokens with the HS256 secret in `FILE`, if a shadow node that you started by hand requires tokens"},
		&cli.StringFlag{Name: "audience", Usage: "use `NAME` as the audience of the tokens signed with --secret-file"},
		&cli.StringFlag{Name: "issuer", Usage: "use `NAME` as the issuer of the tokens signed with --secret-file"},
	}
}

// typedTee completes the values of the flags of tee commands.
func typedTee(t *app.Typing) (out []app.Candidate) {
	switch t.Flag {
	case "redact":
		return app.PlainWords([]string{"payload", "names", "off"})
	case "allow":
		return app.PlainWords(experiment.Allowable())
	case "stop-if":
		return app.PlainWords(experiment.StopNames())
	case "set", "sweep": // what can be tried on the shadow that the line names
		named := len(t.Given("to")) > 0
		for _, k := range typedKnobs(t) {
			if k.Acts == "live" || k.Acts == "" || !named {
				out = append(out, app.Candidate{Word: k.Name + "=", Text: k.Help})
			}
		}
	}
	return out
}

// typedKnobs returns the knobs of a node or recording on the command line, or else those of the fleet or the local node.
func typedKnobs(t *app.Typing) (knobs []pushdapi.Knob) {
	for _, addr := range slices.Concat(t.Given("to"), t.Given("from")) {
		if knobs, err := (&app.Options{Env: t.Env, Timeout: app.CompleteTime}).Client(addr).Knobs(t.Ctx); err == nil {
			return knobs
		}
	}
	for _, path := range t.Words {
		if files, err := teewire.OpenFiles(path); err == nil {
			knobs, _ = experiment.NewRecording(path, files).Knobs(t.Ctx)
			files.Close()
		}
	}
	if len(knobs) > 0 {
		return knobs
	}
	declared, _ := app.AskFleet(t, (*keeperapi.Client).Knobs)
	for _, k := range declared {
		knobs = append(knobs, pushdapi.Knob{Name: k.Name, Help: k.Help})
	}
	if node := t.Node(); node != nil && len(knobs) == 0 {
		knobs, _ = node.Knobs(t.Ctx)
	}
	return knobs
}

func teeStartCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "start", Usage: "mirror traffic until Ctrl-C, without an A/B test",
		UsageText: "pushctl tee start --from ADDR --to ADDR [--sample SHARE] [--for TIME]",
		Description: `This command copies live traffic to a shadow (test) node, so that you can change that node's settings by hand and watch the effect. You can inspect the node with the dashboards, or with the pushctl commands "top", "conn" and "probe".

  pushctl tee start --from gw-1 --to gw-shadow --sample 1%
  pushctl tee start --from gw-1 --to gw-shadow --sample 20% --amplify 3 --for 1h`,
		Flags: app.Flags(mirrorFlags(), shadowFlags(),
			forFlag(), allowFlag("cpu, p99, drops or driver (this machine is too slow)")),
		Action: onTee(e, 0, teeStart),
	}
}

func teeStart(t *teeing) error {
	o, err := t.asked()
	if err != nil {
		return err
	}
	from, err := t.node("from", "no production node given")
	if err != nil {
		return err
	}
	o.Production = from
	if err := t.addNamedShadows(&o, from); err != nil {
		return err
	}
	r, err := t.run(o)
	if err != nil {
		return err
	}
	lines, stopped := ended(r.Stopped)
	if err := t.Print(app.One(r, func() []string { return append(mirrored(r), lines...) })); err != nil {
		return err
	}
	return stopped
}

// mirrored says what a tee without a verdict came to.
func mirrored(r *tee.Report) []string {
	d := r.Driver
	took, replayed := teeTime(r.End.Sub(r.Begin)), units.Count(drive.Sum(d.Replayed))
	if len(r.Unmirrored) == 0 {
		return []string{fmt.Sprintf("mirrored for %s: %s records replayed, %s skipped; the shadow delivered %s messages",
			took, replayed, units.Count(d.LeftOut()), units.Count(d.Frames))}
	}
	// A bare count would claim that nothing else is missing.
	return append([]string{fmt.Sprintf("mirrored for %s: %s records replayed; the shadow delivered %s messages", took, replayed, units.Count(d.Frames))},
		table.Wrap(fmt.Sprintf("skipped: %s, and an unknown number of: %s", units.Plural(d.LeftOut(), "record"), strings.Join(r.Unmirrored, "; ")), "  ", table.Columns)...)
}
