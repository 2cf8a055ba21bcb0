package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Erase removes users from the fleet.
func Erase(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "erase", Category: "change", Usage: "erase the data of users from all nodes", UsageText: "pushctl erase USER...\npushctl erase --users-file FILE [--column NAME]\npushctl erase --prefix PREFIX --all",
		Description: `This command closes the connections of the users, and refuses their earlier tokens. It deletes the messages to them, the messages whose "from" is one of them, their acknowledgements and their follows. It also removes them from jobs, replay buffers and the message history. The data is unreadable when the command succeeds, and "pushctl wipe" shows when its bytes are gone from the disks. This cannot be undone. Existing backups and recordings are not changed. The exit code is 3 if a node has not confirmed the erasure. It is safe to run the command again.

` + app.NamesHelp + `

  pushctl erase u-88121 u-90210
  pushctl erase --users-file leavers.csv --column user_id
  pushctl erase --prefix acme: --all
  pushctl wipe --now`,
		Flags: append(app.NameFlags("users"),
			&cli.StringFlag{Name: "prefix", Usage: "erase the users whose names begin with `PREFIX`"},
			&cli.BoolFlag{Name: "all", Usage: "confirm that all users with the prefix are meant"}),
		Action: e.On(0, -1, func(o *app.Options, c *cli.Context) error {
			erase, err := erasureOf(o, c)
			if err != nil {
				return err
			}
			node, err := oneNode(c.Context, o)
			if err != nil {
				return err
			}
			var r pushdapi.Erased
			showWaiting(o, "waiting for the nodes", func() { r, err = erase(node) })
			if err != nil {
				return err
			}
			if err := o.Print(app.One(r, func() []string { return erasedLines(&r, c.String("prefix")) })); err != nil || r.Complete {
				return err
			}
			return app.Partial(errors.New("the data has not been erased on all nodes yet"))
		}),
	}
}

// erasureOf returns the call that the arguments ask for.
func erasureOf(o *app.Options, c *cli.Context) (func(*pushdapi.Client) (pushdapi.Erased, error), error) {
	if !c.IsSet("prefix") && !c.Bool("all") {
		users, err := o.Names(c, "users", c.Args().Slice())
		return func(node *pushdapi.Client) (pushdapi.Erased, error) { return eraseUsers(c.Context, node, users) }, err
	}
	prefix := c.String("prefix")
	if prefix == "" || !c.Bool("all") || c.NArg() > 0 || c.IsSet("users-file") {
		return nil, app.Usagef("erase: give either users, or --prefix PREFIX with --all")
	}
	return func(node *pushdapi.Client) (pushdapi.Erased, error) { return node.ErasePrefix(c.Context, prefix) }, app.CheckNames(c, "prefix")
}

// eraseUsers erases any number of users. The result has the nodes of the first incomplete call, or else of the last call.
func eraseUsers(ctx context.Context, node *pushdapi.Client, users []string) (pushdapi.Erased, error) {
	all := pushdapi.Erased{Complete: true}
	for done := 0; done < len(users); done += pushdapi.EraseMax {
		r, err := node.Erase(ctx, users[done:min(len(users), done+pushdapi.EraseMax)]...)
		if err != nil {
			return all, app.StoppedAt(done, users, err)
		}
		r.Messages += all.Messages
		r.Follows += all.Follows
		if !all.Complete {
			r.Complete, r.Nodes, r.UnansweredNodes = false, all.Nodes, all.UnansweredNodes
		}
		all = r
	}
	return all, nil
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

func erasedLines(r *pushdapi.Erased, prefix string) []string {
	messages := units.Plural(r.Messages, "stored message")
	if prefix != "" {
		messages = "the messages of " + table.Safe(prefix) + "*"
	}
	others := unfinishedLines(r.Nodes)
	return append([]string{fmt.Sprintf("deleted %s and %s; erased on %d of %s", messages,
		units.Plural(r.Follows, "follow"), len(r.Nodes)-len(others), units.Plural(len(r.Nodes), "node"))}, others...)
}

func unfinishedLines(nodes []pushdapi.ErasedNode) (lines []string) {
	for _, n := range nodes {
		if n.State != pushdapi.NodeErased {
			lines = append(lines, table.Safe(n.Node+": "+n.State+". "+n.Detail))
		}
	}
	return lines
}
