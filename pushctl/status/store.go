package status

import (
	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/storage"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Store shows the replicas of the message store.
func Store(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: "store", Category: "inspect", Usage: "show the message store and its replicas",
		UsageText: "pushctl store [-w [SECONDS]]\npushctl store COMMAND",
		Description: `The BEHIND column shows how many log entries a replica lags behind. The WRITE P99 column shows the 99th percentile latency of the node's own writes in the last 10 to 20 s. The FSYNC column shows how long the node's latest test write to disk took. The exit code is 1 if the store has a problem, and 3 if its replicas cannot be checked.

The last three commands work on the store alone. For a whole fleet, use "pushctl nodes remove" and "pushctl backup".

  pushctl store
  pushctl store -o json | jq .in_sync`,
		Flags: []cli.Flag{app.WatchFlag(every)}, Subcommands: storage.Commands(e),
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			return show(c.Context, o, "", every.D, func(_ *app.Survey, v *health.View) (*app.View, string) {
				r := health.JudgeStore(v)
				view := app.One(r, func() []string { return table.Store(r, v.Now, o.Wide(), o.Style) })
				view.Rows = app.Anys(r.Replicas)
				return view, r.State
			})
		}),
	}
}
