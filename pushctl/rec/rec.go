// Package rec has the commands about what nodes have recorded.
package rec

import (
	"os"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/urfave/cli/v2"
)

// Rec shows what was recorded.
func Rec(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "rec", Category: "inspect", Usage: "read a node's recorded metrics history",
		UsageText: "pushctl rec at|show|find|export|plot|…",
		Description: `Every second, each node records metrics about the kernel, the Go runtime, connections and queues, along with its runtime settings (knobs). It keeps one day of records at 1 s resolution and two weeks at 10 s resolution. Just before and during a slowdown, it also takes a record every 100 ms. Such a series of records is called a burst. Use --file to read the records from the disk of a node that is down.

  pushctl rec at 14:03:07 --diff 14:02:00
  pushctl rec show --from -10m --fields queued,cpu.softirq
  pushctl rec find 'queued > 1e5' --from -24h
  pushctl rec at 'yesterday 14:03' --file /var/lib/pushd/recorder`,
		BashComplete: app.Completes(typedRecords),
		Subcommands: []*cli.Command{
			recAtCommand(e), recShowCommand(e), recFindCommand(e), recExportCommand(e), recPlotCommand(e),
			recFieldsCommand(e), recStatusCommand(e), recBundlesCommand(e), recBundleCommand(e),
		},
	}
}

// onMemories wraps what a command does with nodes or files.
func onMemories(e *app.Env, least, most int, f func(*app.Options, *cli.Context, []memory) error) cli.ActionFunc {
	return e.On(least, most, func(o *app.Options, c *cli.Context) error {
		ms, err := memories(o, c)
		if err != nil {
			return err
		}
		return f(o, c, ms)
	})
}

// typedRecords completes what is recorded on the node or in the folder that a
// line names.
func typedRecords(t *app.Typing) (out []app.Candidate) {
	if t.Flag != "fields" {
		return nil
	}
	return recFieldsInReach(t)
}

func recFieldsInReach(t *app.Typing) (out []app.Candidate) {
	var m memory
	if dirs := t.Given("file"); len(dirs) > 0 {
		m = fileMemory{dirs[0], os.DirFS(dirs[0])}
	} else if n := t.Node(); n != nil {
		m = nodeMemory{n}
	} else {
		return nil
	}
	fields, err := m.fields(t.Ctx)
	if err != nil {
		return nil
	}
	for _, f := range fields {
		out = append(out, app.Candidate{Word: f.Name, Text: f.Help})
	}
	return out
}

func bundlesInReach(t *app.Typing) (out []app.Candidate) {
	n := t.Node()
	if n == nil {
		return nil
	}
	all, err := n.RecBundles(t.Ctx)
	if err != nil {
		return nil
	}
	for _, b := range all {
		out = append(out, app.Candidate{Word: b.ID, Text: b.Why})
	}
	return out
}
