package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// namedItems returns the knob of the item that the first argument names, or without arguments those of all items.
func namedItems(f *app.Fleet, c *cli.Context) ([]keeperapi.KnobInfo, error) {
	all, err := f.Config(c.Context, f.Read)
	if err != nil || c.NArg() == 0 {
		return all, err
	}
	item, err := itemArg(c)
	return slices.DeleteFunc(all, func(k keeperapi.KnobInfo) bool { return k.Name != item.Knob() }), err
}

func configGetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "show the current configuration items, without secrets",
		UsageText: "pushctl config get [ITEM]", Description: "  pushctl config get\n  pushctl config get deny -o json",
		Action: e.OnFleet(0, 1, keeperapi.RoleRead, configGet),
	}
}

func configGet(f *app.Fleet, c *cli.Context) error {
	items, err := namedItems(f, c)
	if err != nil {
		return err
	}
	rows := []table.ConfigRow{}
	for _, k := range items {
		name := strings.TrimPrefix(k.Name, keeperapi.ConfigPrefix)
		if len(k.Values) == 0 {
			rows = append(rows, table.ConfigRow{Item: name, Running: k.Rollout})
		}
		for _, v := range k.Values {
			row := table.ConfigRow{Item: name, Running: k.Rollout, Set: &v}
			if keeperapi.IsDocument(k.Name, v.Value.Value) {
				if row.Document, err = f.Document(c.Context, v.Value.Value, "", f.Read); err != nil {
					return err
				}
			}
			rows = append(rows, row)
		}
	}
	return f.Print(app.Rows(rows, func() []string { return table.Config(rows, f.Now(), f.Wide() || c.NArg() == 1) }))
}

func configDiffCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "compare an item with files or with another version",
		UsageText: "pushctl config diff ITEM [FILE…] [--to VERSION] [--on SCOPE]",
		Description: `If you give files, the command shows what "pushctl config set" would change. This form requires the admin role. With --to, the command compares the current version with a version listed by "pushctl config history". Otherwise, it shows the most recent change to the item. If only the secret in a line has changed, the line is shown once as removed and once as added.

  pushctl config diff apps apps.toml
  pushctl config diff certificates`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "compare with `VERSION`, such as doc-5kq2m7xw3d"},
			&cli.StringFlag{Name: "on", Usage: "take the current version from `SCOPE` (default: fleet)", Value: string(keeperapi.Fleet)},
		},
		Action: e.OnFleet(1, -1, keeperapi.RoleRead, configDiff),
	}
}

func configDiff(f *app.Fleet, c *cli.Context) error {
	item, err := itemArg(c)
	if err != nil {
		return err
	}
	if c.NArg() > 1 && c.IsSet("to") {
		return app.Usagef("config diff: --to cannot be combined with files: remove one of them")
	}
	from, to, err := versionsToCompare(f, c, item)
	if err != nil {
		return err
	}
	var info *keeperapi.DocumentInfo
	if c.NArg() > 1 {
		f.Need = keeperapi.RoleAdmin
		var d keeperapi.Document
		if d, err = readDocument(f, item, c.Args().Tail()); err == nil {
			info, err = f.PutDocument(c.Context, keeperapi.DocumentRequest{Document: d, Against: from, DryRun: true})
		}
	} else {
		info, err = f.Document(c.Context, cmp.Or(to, from), from, f.Read)
	}
	if err != nil {
		return err
	}
	diff := table.ConfigDiff{Item: item.Name, From: from, To: to, Removed: info.Removed, Added: info.Added}
	if from == "" {
		diff.Added = info.Lines
	} else if to == "" && c.NArg() == 1 {
		diff.Removed = info.Lines
	}
	return f.Print(app.One(diff, diff.Lines))
}

// versionsToCompare returns IDs of documents, or "" where the item is not set.
func versionsToCompare(f *app.Fleet, c *cli.Context, item configitem.Item) (from, to string, err error) {
	id := func(v *keeperapi.Value) string {
		if v == nil || !keeperapi.IsDocument(item.Knob(), v.Value) {
			return ""
		}
		return v.Value
	}
	if c.NArg() > 1 || c.String("to") != "" {
		items, err := namedItems(f, c)
		for _, k := range items {
			if v := table.At(&k, keeperapi.Scope(c.String("on"))); v != nil {
				from = id(&v.Value)
			}
		}
		return from, c.String("to"), err
	}
	h, err := f.History(c.Context, item.Knob(), f.Read)
	if err != nil {
		return "", "", err
	}
	if c.IsSet("on") {
		h.Changes = slices.DeleteFunc(h.Changes, func(ch keeperapi.Change) bool { return string(ch.Scope) != c.String("on") })
	}
	last := latestReplacement(h)
	if last == nil || id(last.Old)+id(last.New) == "" {
		return "", "", fmt.Errorf("%s has never changed: give files to compare", item.Name)
	}
	return id(last.Old), id(last.New), nil
}

func configHistoryCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list changes to items, with author, time and reason",
		UsageText: "pushctl config history [ITEM] [-n N]", Description: "  pushctl config history\n  pushctl config history certificates -n 5",
		Flags:  []cli.Flag{&cli.IntFlag{Name: "n", Usage: "show at most `N` changes", Value: 50}},
		Action: e.OnFleet(0, 1, keeperapi.RoleRead, configHistory),
	}
}

func configHistory(f *app.Fleet, c *cli.Context) error {
	if c.Int("n") < 1 {
		return app.Usagef("-n %d: expected at least 1", c.Int("n"))
	}
	items, err := namedItems(f, c)
	if err != nil {
		return err
	}
	rows, err := histories(f, c.Context, items)
	if err != nil {
		return err
	}
	return printHistory(f, c, rows, 0)
}
