package storage

import (
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// Wipe shows or hastens the removal of deleted data from the disks.
func Wipe(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "wipe", Category: "change", Usage: "show whether deleted data is gone from all disks, or wipe it now", UsageText: "pushctl wipe [--now]",
		Description: `Deleted messages and erased users are unreadable at once. Within 10 minutes, the fleet begins to overwrite them on its disks, in one pass over the whole store. The exit code is 3 while a disk still has such data.

  pushctl wipe
  pushctl wipe --now`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "now", Usage: "begin the pass now and wait for it, which requires the admin role"}},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			node, err := oneNode(c.Context, o)
			if err != nil {
				return err
			}
			call := node.Wiped
			if c.Bool("now") {
				call = node.Wipe
			}
			var w pushdapi.Wiped
			showWaiting(o, "waiting for the nodes", func() { w, err = call(c.Context) })
			if err != nil {
				return err
			}
			if err := o.Print(app.One(w, func() []string { return wipedLines(&w) })); err != nil || w.Complete {
				return err
			}
			return app.Partial(errors.New("some deleted data is still on disk"))
		}),
	}
}

func wipedLines(w *pushdapi.Wiped) []string {
	lines := []string{"all deleted data is wiped"}
	if !w.Complete {
		lines[0] = "the deleted data is not wiped yet"
		if !w.Upto.IsZero() {
			lines[0] = "the data that was deleted up to " + w.Upto.UTC().Format(time.DateTime) + " UTC is wiped"
		}
		lines = append(lines, unfinishedLines(w.Nodes)...)
	}
	if w.ExternalStore {
		lines = append(lines, "An external NATS deletes records, but their bytes may stay on its disks.")
	}
	return lines
}
