package tee

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// A recording leaves so much of the disk free.
const recordFreeMin = 256 << 20

func teeRecordCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "record", Usage: "record live traffic in files, to replay it later",
		UsageText: "pushctl tee record --from ADDR --to-file PATH [--sample SHARE] [--for TIME]",
		Description: `If PATH ends in ".tee", the recording is written to a single file. Otherwise, PATH is created as a directory of 64 MiB files. The data is compressed in blocks, each with a checksum. A truncated recording can be read up to the point where it was cut off. Recording stops when it reaches the size given with --max-bytes, or shortly before the disk is full. Data is redacted before it leaves the node.

  pushctl tee record --from gw-1 --sample 5% --to-file evening --for 1h
  pushctl tee record --from gw-1 --sample 100% --redact names --to-file busy.tee`,
		Flags: app.Flags(mirrorFlags(),
			&cli.StringFlag{Name: "to-file", Usage: "write to `PATH`, which must not exist yet"},
			&cli.StringFlag{Name: "max-bytes", Usage: "stop when the recording reaches `SIZE`", Value: "10GiB"},
			forFlag(), allowFlag("cpu, p99 or drops")),
		Action: onTee(e, 0, teeRecord),
	}
}

// recorded is what a recording came to.
type recorded struct {
	Path    string            `json:"path"`
	Files   int               `json:"files"`
	Bytes   int64             `json:"bytes"`
	Seconds float64           `json:"seconds"`
	Records map[string]uint64 `json:"records"` // by kind
	Joined  uint64            `json:"joined"`
	Torn    uint64            `json:"torn"`
	Ended   string            `json:"ended,omitempty"` // a word, "" when the time was over
	Detail  string            `json:"detail,omitempty"`

	Unmirrored []string `json:"unmirrored,omitempty"` // kinds of traffic that a tee does not see
}

func teeRecord(t *teeing) error {
	c := t.c
	o, err := t.asked()
	if err != nil {
		return err
	}
	path := c.String("to-file")
	if path == "" {
		return app.Usagef("tee record: no output path given: add --to-file PATH, such as evening.tee")
	}
	most, err := parseSize(c.String("max-bytes"))
	if err != nil {
		return app.Usagef("--max-bytes %s: %w", c.String("max-bytes"), err)
	}
	from, err := t.node("from", "no production node given")
	if err != nil {
		return err
	}
	w, err := teewire.Create(path, teewire.WriterOptions{BytesMax: most, FreeMin: recordFreeMin})
	if err != nil {
		return err
	}
	first := path
	if !strings.HasSuffix(path, teewire.FileEnd) {
		first = filepath.Join(path, "1"+teewire.FileEnd)
	}
	if err := app.Writable(first); err != nil { // before anybody is mirrored
		return errors.Join(fmt.Errorf("--to-file: %w", err), w.Close())
	}
	if err := w.Room(); err != nil {
		return errors.Join(err, w.Close())
	}
	o.Production, o.To = from, experiment.Shadow{Driver: experiment.NewKeeper(w)}
	r, err := t.run(o)
	cerr := w.Close()
	if err != nil {
		return errors.Join(err, cerr)
	}
	out := &recorded{Path: path, Files: w.Files(), Bytes: w.Bytes(), Seconds: r.End.Sub(r.Begin).Seconds(),
		Records: r.Driver.Read, Joined: r.Driver.Joined, Torn: r.Driver.Torn, Unmirrored: r.Unmirrored}
	if r.Stopped != nil {
		out.Ended, out.Detail = r.Stopped.Reason, r.Stopped.Detail
	}
	why, stopped := ended(r.Stopped)
	if err := t.Print(app.One(out, func() []string { return out.lines(why) })); err != nil {
		return err
	}
	if cerr != nil && !errors.Is(cerr, teewire.ErrFull) {
		return cerr
	}
	return stopped
}

// parseSize reads 10GiB, 500MB or 1e9, and drops a fraction of a byte.
func parseSize(text string) (int64, error) {
	v, err := quantity.Between(text, quantity.Size, 1, 1<<62)
	return int64(v), err
}

func (r *recorded) lines(why []string) []string {
	lines := []string{fmt.Sprintf("recorded %s in %s: %s records, %s in %s, %s incomplete", teeTime(time.Duration(r.Seconds*float64(time.Second))),
		table.Safe(r.Path), units.Count(drive.Sum(r.Records)), units.Bytes(r.Bytes), units.Plural(int64(r.Files), "file"), units.Count(r.Torn))}
	if lines = append(lines, why...); r.Records["open"] == 0 {
		return lines
	}
	return append(lines, "to replay: pushctl tee replay "+table.Safe(r.Path)+" --to ADDR")
}
