package storage

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Delete deletes messages.
func Delete(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "delete", Category: "change", Usage: "delete one message, or all of a user, a group or a prefix",
		UsageText: "pushctl delete (--user U | --group G | --prefix P) (--id ID | --seq N | --all)",
		Description: `The messages leave the store, replay and last values at once, and cause no gap. "pushctl wipe" shows when their bytes are gone from the disks. This cannot be undone. The exit code is 3 if a node has not confirmed the deletion.

  pushctl delete --group room:7 --id m-1
  pushctl delete --prefix acme: --all`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "delete messages to `USER`"},
			&cli.StringFlag{Name: "group", Usage: "delete messages to `GROUP`"},
			&cli.StringFlag{Name: "prefix", Usage: "with --all, delete the messages to all users and groups whose names begin with `PREFIX`"},
			&cli.StringFlag{Name: "id", Usage: "delete the message with this `ID`"},
			&cli.Uint64Flag{Name: "seq", Usage: "delete the stored message at the position `SEQ`"},
			&cli.BoolFlag{Name: "all", Usage: "delete all messages that were published so far"},
		},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			node, err := oneNode(c.Context, o)
			if err != nil {
				return err
			}
			r, err := node.Delete(c.Context, pushdapi.Deletion{User: c.String("user"), Group: c.String("group"), Prefix: c.String("prefix"),
				ID: c.String("id"), Seq: c.Uint64("seq"), All: c.Bool("all")})
			if err != nil {
				return err
			}
			if err := o.Print(app.One(r, func() []string { return []string{"deleted"} })); err != nil || len(r.UnansweredNodes) == 0 {
				return err
			}
			return app.Partial(fmt.Errorf("no response from %s: the deletion is not in force there yet; repeat the command", table.Safe(strings.Join(r.UnansweredNodes, ", "))))
		}),
	}
}
