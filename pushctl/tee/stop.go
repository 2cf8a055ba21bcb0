package tee

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func teeStopCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "stop", Usage: "stop mirroring and restore the settings of the test nodes",
		UsageText: "pushctl tee stop [--from ADDR] [--id ID]",
		Description: `This command stops a tee (a traffic mirror), no matter who started it. If the tee belongs to an experiment, the experiment restores the settings of its shadow (test) node and writes its report. If an experiment on this machine was killed, the command restores the settings that the experiment had changed.

Without --from, the command uses the node given with --node, or else this machine's node. In that case, if experiments are running on this machine, it stops only their tees.

The exit status is 0 if all selected tees have stopped, 1 on failure, and 3 if the command failed for only some of the nodes.

  pushctl tee stop --from gw-1
  pushctl tee stop --from gw-1 --id 3f9a1c02`,
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "from", Usage: "stop mirroring the node at `ADDR`; repeatable"},
			&cli.StringFlag{Name: "id", Usage: "stop the mirror only if it has this `ID`, as shown by \"pushctl tee status\""}},
		Action: e.On(0, 0, teeStop),
	}
}

// stopDone is one line of what stop did.
type stopDone struct {
	Node  string `json:"node"`
	Did   string `json:"did"` // stopped, none, restored, failed
	Tee   string `json:"tee,omitempty"`
	To    string `json:"to,omitempty"` // whose tee it was
	Knob  string `json:"knob,omitempty"`
	Value string `json:"value,omitempty"`
	Note  string `json:"note,omitempty"`
	err   error
}

func teeStop(o *app.Options, c *cli.Context) error {
	notes, err := experiment.Journals(journals(o.Getenv))
	if err != nil {
		fmt.Fprintf(o.Err, "pushctl: %v\n", err)
	}
	rows := putBack(o, c.Context, notes)
	tees, err := teesToEnd(o, c, notes)
	switch {
	case err != nil && len(rows) == 0:
		return err
	case err == nil:
		for _, t := range tees {
			rows = append(rows, stopTee(o, c.Context, &t))
		}
	}
	err = o.Print(app.Rows(rows, func() (lines []string) {
		for _, r := range rows {
			lines = append(lines, table.Wrap(r.String(), "  ", table.Columns)...)
		}
		return lines
	}))
	return cmp.Or(err, stopFailed(o, rows))
}

// stopFailed is the exit status; the screen has said why.
func stopFailed(o *app.Options, rows []*stopDone) error {
	s := &app.SilentError{Asked: len(rows)}
	for _, r := range rows {
		if r.err != nil {
			s.Silent = append(s.Silent, app.SilentNode{Addr: r.Node, Err: r.err})
		}
	}
	if len(s.Silent) == 0 {
		return nil
	}
	if hint := app.Next(s); hint != "" {
		fmt.Fprintln(o.Err, hint)
	}
	return app.Told(s)
}

func (s *stopDone) String() string {
	switch s.Did {
	case "stopped":
		text := strings.TrimSuffix("the tee "+s.Tee, " ") + " of " + s.Node
		if s.To != "" {
			text += " to " + s.To
		}
		return table.Safe(text + " has stopped")
	case "none":
		return "no tee is running on " + table.Safe(s.Node)
	case "failed":
		return table.Safe(s.Node + ": " + s.Note)
	}
	text := fmt.Sprintf("restored %s on %s to %s", s.Knob, s.Node, s.Value)
	if s.Note != "" {
		text = fmt.Sprintf("%s on %s: %s", s.Knob, s.Node, s.Note)
	}
	if s.Knob == "" {
		text = s.Node + " is unchanged"
	}
	return table.Safe(text)
}

// teed is a node whose tee is to end.
type teed struct {
	*pushdapi.Client
	id string // of the tee; "" for the one that reads
}

// teesToEnd lists them.
func teesToEnd(o *app.Options, c *cli.Context, notes []*experiment.Journal) (out []teed, err error) {
	id := c.String("id")
	if o.Named = slices.Concat(app.Several(c, "from"), o.Named); len(o.Named) == 0 {
		o.Named = nil
		for _, j := range notes {
			if e := j.Entry(); e.Alive() && (id == "" || id == e.Tee) {
				out = append(out, teed{o.Client(e.From), e.Tee})
			}
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	nodes, err := o.Clients(c.Context)
	for _, n := range nodes {
		out = append(out, teed{n, id})
	}
	return out, err
}

// stopTee ends the tee that is to end, or the one that it finds. It names it, so
// that one that has begun since the look goes on.
func stopTee(o *app.Options, ctx context.Context, t *teed) *stopDone {
	r := &stopDone{Node: t.Addr(), Did: "none"}
	tap, err := t.Tap(ctx)
	if err == nil && !tap.Active {
		return r
	}
	if err == nil {
		if r.Tee = cmp.Or(t.id, tap.ID); r.Tee == tap.ID {
			r.To = tap.To
		}
		err = t.StopTeeID(ctx, r.Tee)
	}
	switch e, ok := errors.AsType[*pushdapi.Error](err); {
	case err == nil:
		r.Did = "stopped"
	case ok && e.Code == "not_found": // it has ended meanwhile
	default:
		r.Did, r.Note, r.err = "failed", app.Cause(err), err
	}
	return r
}

// putBack puts shadows back whose experiment was killed.
func putBack(o *app.Options, ctx context.Context, notes []*experiment.Journal) (rows []*stopDone) {
	for _, j := range notes {
		e := j.Entry()
		if e.Alive() {
			continue
		}
		limit, stop := context.WithTimeout(ctx, o.Timeout)
		back, err := j.PutBack(limit, o.Client(e.Shadow))
		stop()
		if err != nil {
			rows = append(rows, &stopDone{Node: e.Node, Did: "failed", err: err,
				Note: fmt.Sprintf("cannot restore the settings from before %s: %s; retry when the node is reachable, or discard the saved settings: rm %s",
					e.Begun.Format(time.DateTime), app.Cause(err), app.Quoted(j.Path()))})
			continue
		}
		for _, b := range back {
			rows = append(rows, &stopDone{Node: e.Node, Did: "restored", Knob: b.Name, Value: b.Value, Note: b.Note})
		}
		if len(back) == 0 {
			rows = append(rows, &stopDone{Node: e.Node, Did: "restored"})
		}
	}
	return rows
}
