package tee

import (
	"fmt"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func teeInspectCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "inspect", Usage: "check a recording and summarize its contents",
		UsageText: "pushctl tee inspect PATH",
		Description: `This command reads the whole recording, verifies its checksums, and reports damaged or truncated parts.

The exit status is 0 if the recording is complete, and 1 if a part is damaged or missing. It is 3 if the recording is truncated because the recorder was killed or is still running. The readable part is shown and can be replayed.

  pushctl tee inspect evening
  pushctl tee inspect busy.tee -o json`,
		Action: e.Here(1, 1, func(o *app.Options, c *cli.Context) error { return inspect(o, c.Args().First()) }),
	}
}

func inspect(o *app.Options, path string) error {
	files, err := openRecording(path)
	if err != nil {
		return err
	}
	defer files.Close()
	in, err := files.Info()
	if err != nil {
		return err
	}
	out := &inspected{in}
	if err := o.Print(app.One(out, out.lines)); err != nil {
		return err
	}
	return unwhole(path, in.State, in.Damage, "read", "  replay the rest   pushctl tee replay "+app.Quoted(path)+" --to ADDR")
}

// inspected is what a recording holds.
type inspected struct{ *teewire.Info }

func (in *inspected) lines() []string {
	users := units.Count(int64(in.Users))
	if in.More {
		users = "more than " + users
	}
	length := in.To.Sub(in.From)
	lines := []string{
		fmt.Sprintf("traffic of %s, pushd %s", table.Safe(in.Node), table.Safe(in.Build)),
		fmt.Sprintf("  time        %s, from %s", teeTime(length), in.From.Local().Format("2006-01-02 15:04:05")),
		fmt.Sprintf("  sample      %s %% of users, %s redacted", plainFloat(in.Sample), redacted(in.Redact)),
		fmt.Sprintf("  connections %s, at most %s at once, of %s users", units.Count(in.Conns), units.Count(in.Peak), users),
		"  records     " + recordsOf(in.Info),
		fmt.Sprintf("  size        %s in %s, %s unpacked", units.Bytes(in.Bytes), units.Plural(int64(in.Files), "file"), units.Bytes(in.Raw)),
	}
	if in.Torn > 0 {
		lines = append(lines, "  incomplete  "+units.Plural(int64(in.Torn), "gap")+", caused by a full buffer on the node or by file damage")
	}
	lines = append(lines, table.Cut("  end         "+endOf(in.State, in.End), table.Columns))
	return append(lines, damageLines(in.Damage)...)
}

// recordsOf lists the kinds that there are.
func recordsOf(in *teewire.Info) string {
	var parts []string
	for k := teewire.KindOpen; k <= teewire.KindClose; k++ {
		if n := in.Records[k.String()]; n > 0 {
			parts = append(parts, k.String()+" "+units.Count(n))
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// openRecording opens a recording; the caller closes it.
func openRecording(path string) (*teewire.Files, error) {
	f, err := teewire.OpenFiles(path)
	if err != nil && strings.HasSuffix(path, ".json") {
		err = app.Advise(err, "  show a report     pushctl tee report "+app.Quoted(path))
	}
	return f, err
}

// endOf says how the tee of a recording ended.
func endOf(state teewire.Extent, end *teewire.End) string {
	switch {
	case end != nil && end.Reason != "":
		return table.Safe(end.Reason + ": " + end.Detail)
	case state == teewire.Whole:
		return "unknown: the recording reached its size limit, or the tee failed"
	}
	return "unknown: the recording is truncated, or still being written"
}

// damageLines list what is lost.
func damageLines(holes []teewire.Damage) (lines []string) {
	for _, d := range holes {
		head := "  damaged     "
		for _, l := range table.Wrap(table.Safe(d.String()), "", table.Columns-len(head)) {
			lines = append(lines, head+l)
			head = strings.Repeat(" ", len(head))
		}
	}
	return lines
}

// unwhole is the exit status for a recording that is not whole: failed if
// something in between is lost, partial if it breaks off. Done is what was done
// with the rest, hint what is to be done now.
func unwhole(path string, state teewire.Extent, holes []teewire.Damage, done, hint string) error {
	switch state {
	case teewire.Damaged:
		lost := int64(0)
		for _, d := range holes {
			lost += d.Bytes
		}
		return app.Advise(fmt.Errorf("%s is damaged: %s in %s could not be read; the rest was %s", table.Safe(path), units.Bytes(lost),
			units.Plural(int64(len(holes)), "place"), done), hint)
	case teewire.Cut:
		return app.Advise(app.Partial(fmt.Errorf("%s is truncated, because the recorder was killed or is still running; the available part was %s", table.Safe(path), done)), hint)
	}
	return nil
}
