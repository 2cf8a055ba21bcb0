package tee

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func teeStatusCommand(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: "status", Usage: "show the source, target and overhead of each traffic mirror",
		UsageText: "pushctl tee status [--from ADDR] [-w]",
		Description: `This command shows the tee (traffic mirror) of each node. It also lists the experiments on this machine, including experiments that were killed.

  pushctl tee status --from gw-1 -w`,
		Flags:  []cli.Flag{&cli.StringSliceFlag{Name: "from", Usage: "query the node at `ADDR`; repeatable"}, app.WatchFlag(every)},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error { return teeStatus(o, c, every.D) }),
	}
}

// tapRow is one node's tap.
type tapRow struct {
	Node string `json:"node"`
	*pushdapi.Tap
}

// teeState is the document of status.
type teeState struct {
	Taps        []tapRow        `json:"taps"`
	Experiments []experimentRow `json:"experiments"`
}

// experimentRow is an experiment of this machine.
type experimentRow struct {
	experiment.Entry
	Alive bool `json:"alive"` // else it has ended and not put its shadow back
}

func teeStatus(o *app.Options, c *cli.Context, every time.Duration) error {
	o.Named = slices.Concat(app.Several(c, "from"), o.Named)
	if len(o.Named) == 0 {
		o.Named = nil
	}
	nodes, silent := o.Clients(c.Context)
	return o.Show(c.Context, every, func(ctx context.Context) (*app.View, error) { return teeLook(o, ctx, nodes, silent) })
}

// teeLook asks once. Without a node there may still be experiments.
func teeLook(o *app.Options, ctx context.Context, nodes []*pushdapi.Client, silent error) (*app.View, error) {
	s := teeState{Taps: []tapRow{}, Experiments: []experimentRow{}}
	notes, err := experiment.Journals(journals(o.Getenv))
	if err != nil {
		return nil, err
	}
	for _, j := range notes {
		e := j.Entry()
		s.Experiments = append(s.Experiments, experimentRow{e, e.Alive()})
	}
	if len(nodes) > 0 {
		a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (tapRow, error) {
			tap, err := c.Tap(ctx)
			return tapRow{app.NodeName(ctx, c), tap}, err
		})
		s.Taps, silent = append(s.Taps, a.Vals...), a.Err()
	}
	if silent != nil && len(s.Taps) == 0 && len(s.Experiments) == 0 {
		return nil, silent
	}
	return &app.View{Docs: []any{s}, Rows: app.Anys(s.Taps), Lines: func() []string { return teeLines(&s, o.Now(), o.Style) }}, silent
}

func teeLines(s *teeState, now time.Time, st table.Style) []string {
	var lines []string
	for _, t := range s.Taps {
		lines = append(lines, tapLines(&t, now, st)...)
	}
	for _, e := range s.Experiments {
		if len(lines) > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, experimentLines(&e, now, st)...)
	}
	return lines
}

func tapLines(t *tapRow, now time.Time, st table.Style) []string {
	name := table.Safe(t.Node)
	if !t.Active {
		text := st.Apply(table.Strong, name) + "  no tee"
		if !t.EndedAt.IsZero() {
			text += fmt.Sprintf("; the last tee ended %s ago (%s): %s", units.Seconds(now.Sub(t.EndedAt).Seconds()), table.Safe(t.EndReason), table.Safe(t.EndDetail))
		}
		return table.Wrap(text, "  ", table.Columns)
	}
	lines := []string{st.Apply(table.Strong, name) + "  mirrored for " + units.Seconds(now.Sub(t.Since).Seconds()) + " to " + table.Cut(table.Safe(t.To), 40)}
	if t.ID != "" {
		lines = append(lines, "  tee         "+table.Safe(t.ID))
	}
	lines = append(lines,
		fmt.Sprintf("  sample      %s %% of users%s, %s redacted", plainFloat(t.Sample), asked(t.Tap), redacted(t.Redact)),
		fmt.Sprintf("  connections %s, joined %s, incomplete %s%s", units.Count(t.Connections), units.Count(t.Joined), units.Count(t.Torn), stillJoining(t.Tap)),
		fmt.Sprintf("  records     %s sent, %s dropped%s", units.Count(drive.Sum(t.Sent)), units.Count(drive.Sum(t.DroppedBy)), reasons(t.DroppedBy)),
		fmt.Sprintf("  cost        cpu %s of a core, %s sent, buffers %s", units.Percent(t.CPUPercent), units.Bytes(t.Bytes), units.Bytes(t.BufferBytes)))
	return lines
}

func plainFloat(v float64) string { return strconv.FormatFloat(math.Round(100*v)/100, 'g', -1, 64) }

func asked(t *pushdapi.Tap) string {
	if t.Asked > t.Sample {
		return fmt.Sprintf(" (%s %% requested)", plainFloat(t.Asked))
	}
	return ""
}

func redacted(s string) string {
	switch s {
	case "off", "":
		return "nothing"
	case "names":
		return "payload and names"
	}
	return table.Safe(s)
}

func stillJoining(t *pushdapi.Tap) string {
	if t.Joining {
		return ", still joining"
	}
	return ""
}

func reasons(by map[string]uint64) string {
	var parts []string
	for _, why := range pushdapi.TapDrops() {
		if by[why] > 0 {
			parts = append(parts, why+" "+units.Count(by[why]))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}

func experimentLines(e *experimentRow, now time.Time, st table.Style) []string {
	var tried []string
	for _, k := range e.Knobs {
		tried = append(tried, fmt.Sprintf("%s %s (was %s)", k.Name, strings.Join(k.Tried, ", "), k.Value))
	}
	text := fmt.Sprintf("experiment in process %d on %s, started %s ago: %s to %s", e.Place.PID, table.Safe(e.Place.Hostname),
		units.Seconds(now.Sub(e.Begun).Seconds()), table.Safe(e.From), table.Safe(e.Node))
	if len(tried) > 0 {
		text += ", testing " + table.Safe(strings.Join(tried, "; "))
	}
	if !e.Alive {
		text += "; " + st.Apply(table.Warn, "it exited without restoring the shadow: run pushctl tee stop")
	}
	return table.Wrap(text, "  ", table.Columns)
}
