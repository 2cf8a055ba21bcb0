package storage

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Erase removes a user from the fleet.
func Erase(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "erase", Category: "change", Usage: "erase a user's data from all nodes and their disks", UsageText: "pushctl erase USER",
		Description: `This command closes the user's connections. It deletes the user's stored messages, acknowledgements and durable group subscriptions. It also removes the user from broadcast jobs, replay buffers and the message history. Each replica of the store overwrites the deleted data on disk. This cannot be undone. Existing backups and recordings are not changed, so they may still contain the user's data. The exit code is 3 if a node has not finished erasing. It is safe to run the command again. This command requires the admin role.

  pushctl erase u-88121
  pushctl erase u-88121 -o json | jq .complete`,
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			node, err := oneNode(c.Context, o)
			if err != nil {
				return err
			}
			var r pushdapi.Erased
			showWaiting(o, "waiting for the nodes", func() { r, err = node.Erase(c.Context, c.Args().First()) })
			if err != nil {
				return err
			}
			if err := o.Print(app.One(r, func() []string { return erasedLines(&r) })); err != nil || r.Complete {
				return err
			}
			return app.Partial(errors.New("the user's data has not been erased on all nodes yet"))
		}),
	}
}

// showWaiting reports the time that work has taken, once that is more than two seconds.
func showWaiting(o *app.Options, doing string, work func()) {
	done := make(chan struct{})
	go func() { defer close(done); work() }()
	for progress, began := (app.Progress{Options: o}), time.Now(); ; {
		select {
		case <-done:
			return
		case <-time.After(2 * time.Second):
			progress.Tell(doing + ", " + units.Seconds(time.Since(began).Round(time.Second).Seconds()))
		}
	}
}

func erasedLines(r *pushdapi.Erased) []string {
	done := 0
	var others []string
	for _, n := range r.Nodes {
		if n.State == pushdapi.NodeErased {
			done++
		} else {
			others = append(others, table.Safe(n.Node+": "+n.State+". "+n.Detail))
		}
	}
	lines := append([]string{fmt.Sprintf("deleted %s and %s; erased on %d of %s", units.Plural(r.Messages, "stored message"),
		units.Plural(r.Follows, "follow"), done, units.Plural(len(r.Nodes), "node"))}, others...)
	if r.ExternalStore {
		lines = append(lines, "The external NATS has deleted the records, but their bytes may stay on its disks.")
	}
	return lines
}
