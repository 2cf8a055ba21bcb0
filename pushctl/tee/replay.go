package tee

import (
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/urfave/cli/v2"

	tee "github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func teeReplayCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "replay", Usage: "replay recorded traffic against a shadow (test) node",
		UsageText: "pushctl tee replay PATH --to ADDR [--speed 2x]",
		Description: `By default, the traffic is replayed at its original speed. With "--speed 2x", everything happens in half the time, and slow clients read twice as fast. Message IDs get a suffix, so that the messages of a second replay are not dropped as duplicates.

Damaged parts are skipped without a pause. The exit status is 0 if a complete recording was replayed, and 1 if the recording is damaged or the replay had to stop. It is 3 if the recording is truncated because the recorder was killed or is still running.

  pushctl tee replay evening --to gw-shadow
  pushctl tee replay busy.tee --to gw-shadow --speed 2x --amplify 3`,
		Flags: app.Flags(shadowFlags(),
			&cli.StringFlag{Name: "speed", Usage: "replay `N` times as fast, from 0.1x to 100x", Value: "1x"},
			&cli.GenericFlag{Name: "skip", Usage: "skip the first `TIME` of the recording", Value: new(app.Span)},
			&cli.StringSliceFlag{Name: "allow", Usage: "ignore the stop condition `NAME`; the only condition is \"driver\" (this machine is too slow)"}),
		Action: onTee(e, 1, teeReplay),
	}
}

func teeReplay(t *teeing) error {
	c := t.c
	speed, err := parseSpeed(c.String("speed"))
	if err != nil {
		return err
	}
	allow, err := t.allowed()
	if err != nil {
		return err
	}
	path := c.Args().First()
	files, length, err := t.openAtSkip(path)
	if err != nil {
		return err
	}
	defer files.Close()
	shadow, d, err := t.shadow("to", "clients", nil, drive.Options{Speed: speed, FreshIDs: true})
	if err != nil {
		return err
	}
	defer d.Close()
	show := newTeeScreen(t.Options)
	r, err := experiment.Replay(c.Context, experiment.ReplayOptions{To: shadow, From: files, Allow: allow, Tell: show.tell,
		Takes: time.Duration(float64(length) / speed)})
	show.close()
	if err != nil {
		return err
	}
	out := &replayed{Replayed: r, Damage: append([]teewire.Damage{}, files.Damage()...)}
	if r.Ended == "" {
		out.State = files.Extent(r.Driver.End.Reason != "")
	}
	why, stopped := ended(&tee.Stop{Reason: r.Ended, Detail: r.Detail})
	if err := t.Print(app.One(out, func() []string { return append(out.lines(), why...) })); err != nil {
		return err
	}
	if stopped != nil {
		return stopped
	}
	return unwhole(path, out.State, out.Damage, "replayed", "  show contents     pushctl tee inspect "+app.Quoted(path))
}

// openAtSkip opens a recording at the position of --skip, and returns the length of the rest.
func (t *teeing) openAtSkip(path string) (*teewire.Files, time.Duration, error) {
	files, err := openRecording(path)
	if err != nil {
		return nil, 0, err
	}
	from, to := files.Span()
	length, skip := time.Duration(to-from), t.span("skip", 0)
	switch {
	case skip == 0:
	case skip >= length:
		err = app.Usagef("--skip %s would skip the whole recording, which is %s long", skip, teeTime(length))
	default:
		err = files.SeekTo(t.c.Context, from+int64(skip))
	}
	if err != nil {
		files.Close()
		return nil, 0, err
	}
	return files, length - skip, nil
}

// replayed is what came of a recording, and how much of it was there.
type replayed struct {
	*experiment.Replayed
	State  teewire.Extent   `json:"state,omitempty"` // "" if not all of it was read
	Damage []teewire.Damage `json:"damage"`          // that was come across
}

// parseSpeed reads 2x, 0.5x or 2.
func parseSpeed(text string) (float64, error) {
	v, err := quantity.Between(text, quantity.Factor, 0.1, 100)
	if err != nil {
		return 0, app.Usagef("--speed %s: expected 0.1x to 100x, for example 2x", text)
	}
	return v, nil
}

func (r *replayed) lines() []string {
	d := &r.Driver
	lines := []string{
		fmt.Sprintf("replayed to %s in %s", table.Safe(r.Shadow), teeTime(r.End.Sub(r.Begin))),
		fmt.Sprintf("  records     %s replayed, %s skipped%s", units.Count(drive.Sum(d.Replayed)), units.Count(d.LeftOut()), leftOutBy(d)),
		fmt.Sprintf("  connections %s incomplete, %s refused, %s closed by the shadow", units.Count(d.Torn), units.Count(d.Failed), units.Count(d.Lost)),
		fmt.Sprintf("  delivered   %s messages, %s, %s reported as dropped", units.Count(d.Frames), units.Bytes(d.Bytes), units.Count(d.Gaps)),
		fmt.Sprintf("  lateness    p50 %s, p99 %s", units.Seconds(d.LateP50), units.Seconds(d.LateP99)),
	}
	if r.Ended == "" {
		lines = append(lines, table.Cut("  end         "+endOf(r.State, &d.End), table.Columns))
	}
	return append(lines, damageLines(r.Damage)...)
}

// leftOutBy names the reasons.
func leftOutBy(d *drive.Counts) string {
	by := map[string]uint64{}
	for _, m := range d.Dropped {
		for why, n := range m {
			by[why] += n
		}
	}
	var parts []string
	for _, why := range []string{drive.DropTorn, drive.DropUnknown, drive.DropRefused, drive.DropLost, drive.DropLate, drive.DropFull, drive.DropEnded} {
		if by[why] > 0 {
			parts = append(parts, why+" "+units.Count(by[why]))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}
