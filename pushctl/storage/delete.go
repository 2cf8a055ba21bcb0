package storage

import (
	"fmt"
	"maps"
	"slices"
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
		UsageText: "pushctl delete (--user U | --group G | --prefix P) (--id ID | --seq N | --all)\npushctl delete (--users-file FILE | --groups-file FILE) (--id ID | --all)\npushctl delete (--user U | --group G) --ids-file FILE",
		Description: `The messages leave the store, replay and last values at once, and cause no gap. Clients get a "deleted" frame. "pushctl wipe" shows when their bytes are gone from the disks. This cannot be undone. The exit code is 3 if a node has not confirmed the deletion.

` + app.NamesHelp + `

  pushctl delete --group room:7 --id m-1
  pushctl delete --prefix acme: --all
  pushctl delete --group room:7 --ids-file spam.txt`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "delete messages to `USER`"},
			&cli.StringFlag{Name: "group", Usage: "delete messages to `GROUP`"},
			&cli.StringFlag{Name: "prefix", Usage: "with --all, delete the messages to all users and groups whose names begin with `PREFIX`"},
			&cli.StringFlag{Name: "id", Usage: "delete the message with this `ID`"},
			&cli.Uint64Flag{Name: "seq", Usage: "delete the stored message at the position `SEQ`"},
			&cli.BoolFlag{Name: "all", Usage: "delete all messages that were published so far"},
		}, app.NameFlags("users", "groups", "ids")...),
		Action: e.On(0, 0, deleteMessages),
	}
}

func deleteMessages(o *app.Options, c *cli.Context) error {
	names, deletionOf, err := readDeletions(o, c)
	if err != nil {
		return err
	}
	node, err := oneNode(c.Context, o)
	if err != nil {
		return err
	}
	var all pushdapi.Deleted
	for i, name := range names {
		r, err := node.Delete(c.Context, deletionOf(name))
		if err != nil {
			return app.StoppedAt(i, names, err)
		}
		all.UnansweredNodes = slices.Compact(slices.Sorted(slices.Values(append(all.UnansweredNodes, r.UnansweredNodes...))))
	}
	if err := o.Print(app.One(all, func() []string { return []string{"deleted"} })); err != nil || len(all.UnansweredNodes) == 0 {
		return err
	}
	return app.Partial(fmt.Errorf("no response from %s: the deletion is not in force there yet; repeat the command", table.Safe(strings.Join(all.UnansweredNodes, ", "))))
}

// readDeletions returns the names in the command's file, and the deletion for each. Without a file, there is one deletion.
func readDeletions(o *app.Options, c *cli.Context) (names []string, deletionOf func(name string) pushdapi.Deletion, err error) {
	if err := app.CheckNames(c, "user", "group", "prefix", "id"); err != nil {
		return nil, nil, err
	}
	d := pushdapi.Deletion{User: c.String("user"), Group: c.String("group"), Prefix: c.String("prefix"), ID: c.String("id"), Seq: c.Uint64("seq"), All: c.Bool("all")}
	fields := map[string]*string{"user": &d.User, "group": &d.Group, "id": &d.ID}
	listed := slices.DeleteFunc(slices.Collect(maps.Keys(fields)), func(flag string) bool { return !c.IsSet(flag + "s-file") })
	switch {
	case len(listed) == 0 && c.IsSet("column"):
		return nil, nil, app.Usagef("delete: --column needs a file")
	case len(listed) == 0:
		return []string{""}, func(string) pushdapi.Deletion { return d }, nil
	case len(listed) > 1 || c.IsSet(listed[0]):
		return nil, nil, app.Usagef("delete: give only one file, in place of --user, --group or --id")
	}
	names, err = o.Names(c, listed[0]+"s", nil)
	return names, func(name string) pushdapi.Deletion {
		*fields[listed[0]] = name
		return d
	}, err
}
