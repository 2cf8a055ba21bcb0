package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// Config reads and changes the configuration that the keepers distribute.
func Config(e *app.Env) *cli.Command {
	var items strings.Builder
	for _, item := range configitem.All() {
		fmt.Fprintf(&items, "  %-13s %s\n", item.Name, item.Help)
	}
	return &cli.Command{
		Name: "config", Category: "change", Usage: "distribute certificates, keys and other configuration",
		UsageText: "pushctl config export|set|get|diff|history|rollback|unset|schema",
		Description: "The keepers store the following configuration items, and the nodes apply them without a restart. Secrets are never shown in the output of any command.\n\n" + items.String() + `
  pushctl config export > fleet.toml
  pushctl config set certificates fullchain.pem privkey.pem
  pushctl config get`,
		Subcommands: []*cli.Command{configExportCommand(e), configSchemaCommand(e), configSetCommand(e), configGetCommand(e), configDiffCommand(e), configHistoryCommand(e),
			configRollbackCommand(e), configUnsetCommand(e)},
	}
}

// itemArg returns the item that the first argument names.
func itemArg(c *cli.Context) (configitem.Item, error) {
	item, err := configitem.Find(c.Args().First())
	if err != nil {
		return item, app.Usagef("%s: %s", app.Short(c.Command), err)
	}
	return item, nil
}

// readDocument joins the files, of which - is the standard input.
func readDocument(f *app.Fleet, item configitem.Item, files []string) (keeperapi.Document, error) {
	d := keeperapi.Document{Item: item.Name}
	if len(files) > 1 && item.Form != configitem.FormPEM {
		return d, app.Usagef("%s takes one file, not %d", item.Name, len(files))
	}
	for i, name := range files {
		content, err := readItemFile(f.In, name)
		if err == nil {
			content, err = configitem.Decode(item.Name, content)
		}
		if err != nil {
			return d, fmt.Errorf("cannot read file %d of %s: %w", i+1, item.Name, err)
		}
		if i > 0 {
			d.Content = append(d.Content, '\n')
		}
		d.Content = append(d.Content, content...)
	}
	if _, err := configitem.Check(item.Name, d.Content); err != nil || item.Name != configitem.Settings { // so that a wrong file does not leave this machine
		return d, err
	}
	values, _ := configitem.ParseValues(d.Content) // Check has parsed it, and must accept stored settings too
	if err := textlist.Check(textlist.Join(values.List("proxy_trusted"))); err != nil {
		return d, fmt.Errorf("proxy_trusted %w", err)
	}
	return d, nil
}

// readItemFile leaves the name out of its errors, because a user may have given a secret in its place.
func readItemFile(stdin io.Reader, name string) ([]byte, error) {
	content, err := textfile.ReadArgument(name, stdin, textfile.BytesMax)
	if path, ok := errors.AsType[*os.PathError](err); ok {
		return nil, path.Err
	}
	return content, err
}

func configSetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "distribute a new version of a configuration item",
		UsageText: "pushctl config set ITEM FILE… [--on SCOPE] [--plan STEPS] [--soak TIME]\n[--guard EXPR] [--why TEXT] …",
		Description: `Use "-" as FILE to read from standard input. For items in PEM format, you can give several files. All nodes check the item first, and if any node rejects it, nothing changes. The command shows what the new version removes, and warns if that cuts off clients. Exit status 3 means that the change is committed, but some nodes have not applied it. For "settings", a file that removes a setting needs --merge or --force, and the command waits up to 2m while the nodes switch one by one.

  pushctl config set deny blocked.txt --why 'connection flood'
  pushctl config set certificates fullchain.pem privkey.pem \
      --plan 1,25%,all --guard 'tls.rejected.10s < 1/s'

A guard is a health condition that you give with --guard. It is checked until the waiting time (--soak) of the last step ends. If the condition becomes false, the change is rolled back on all nodes. If you use --guard without --plan, all nodes are changed in one step. Add --intended if the change is meant to lock clients out, as when you replace a leaked secret. A guard can use the metrics listed in "pushctl knob set --help". It can also use "tls.rejected.10s", "auth.rejected.10s" and "webhooks.failing".`,
		Flags: slices.Concat([]cli.Flag{
			onFlag(),
			&cli.BoolFlag{Name: "merge", Usage: "for the item \"settings\": keep the fleet's values of the keys that FILE does not have"},
			&cli.BoolFlag{Name: "force", Usage: "for the item \"settings\": remove the settings and list entries that FILE does not have"},
		}, rolloutFlags(), emergencyFlags(), changeFlags()),
		Action: e.OnFleet(2, -1, keeperapi.RoleAdmin, configSet),
	}
}

func configSet(f *app.Fleet, c *cli.Context) error {
	item, err := itemArg(c)
	if err != nil {
		return err
	}
	ch, err := newChange(f, c)
	if err != nil {
		return err
	}
	d, err := readDocument(f, item, c.Args().Tail())
	if err != nil {
		return err
	}
	ch.IfRev = ifRev(c)
	if c.Bool("merge") {
		last, err := mergeSettings(c.Context, f, &d)
		if err != nil {
			return err
		}
		ch.IfRev = cmp.Or(ch.IfRev, &last)
	}
	where, err := scopes(f, c)
	if err != nil {
		return err
	}
	if item.Name == configitem.Settings && !c.Bool("force") {
		if err := checkKeepsSettings(c.Context, f, d, where, c.Bool("merge")); err != nil {
			return err
		}
	}
	info, err := f.PutDocument(c.Context, keeperapi.DocumentRequest{Document: d})
	if err != nil {
		return err
	}
	for _, scope := range where {
		ch.Changes = append(ch.Changes, keeperapi.Assign{Knob: item.Knob(), Scope: scope, Value: info.ID})
	}
	return ch.submit(f, c)
}

// mergeSettings adds the fleet's other settings to d, and returns the revision of their last change.
func mergeSettings(ctx context.Context, f *app.Fleet, d *keeperapi.Document) (uint64, error) {
	if d.Item != configitem.Settings {
		return 0, app.Usagef("--merge applies only to the item settings: leave it out")
	}
	values, last, err := f.Settings(ctx, keeperapi.Fleet)
	if err != nil {
		return 0, err
	}
	changes, err := configitem.ParseValues(d.Content)
	maps.Copy(values, changes)
	d.Content = values.TOML()
	return last, err
}

func configUnsetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "unset", Usage: "remove an item, so that each node uses its local setting",
		UsageText: "pushctl config unset ITEM [--on SCOPE] [--why TEXT]", Description: "  pushctl config unset deny --why 'the flood is over'",
		Flags: append([]cli.Flag{onFlag()}, changeFlags()...),
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, awaitingSettings(func(f *app.Fleet, c *cli.Context) error {
			item, err := itemArg(c)
			if err != nil {
				return err
			}
			a, err := unset(f, c, []string{item.Knob()})
			return unsetAnswer(c.Context, f, a, err, []string{item.Knob()})
		})),
	}
}

func configRollbackCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "restore an earlier version of an item",
		UsageText: "pushctl config rollback ITEM [REV] [--why TEXT]",
		Description: `If you omit REV, the command undoes the most recent change to the item. The nodes validate the earlier version before it is applied. The last 10 versions of each item are available.

  pushctl config rollback certificates
  pushctl config rollback apps r418`,
		Flags:  append(emergencyFlags(), changeFlags()...),
		Action: e.OnFleet(1, 2, keeperapi.RoleAdmin, awaitingSettings(configRollback)),
	}
}

func configRollback(f *app.Fleet, c *cli.Context) error {
	item, err := itemArg(c)
	if err != nil {
		return err
	}
	ask, err := askOf(c)
	if err = cmp.Or(err, checkSet(c, "")); err != nil {
		return err
	}
	r := keeperapi.Rollback{Knobs: []string{item.Knob()}, IfRev: ifRev(c), NowAll: c.Bool("now")}
	if c.NArg() == 2 {
		if r.To, err = parseRev(c.Args().Get(1)); err != nil {
			return app.Usagef("config rollback: %q is not a revision: see pushctl config history", c.Args().Get(1))
		}
	} else {
		h, err := f.History(c.Context, item.Knob(), f.Read)
		if err != nil {
			return err
		}
		last := latestReplacement(h)
		if last == nil {
			return fmt.Errorf("%s has never changed, so there is nothing to roll back", item.Name)
		}
		r.To, r.IfRev = last.Revision-1, cmp.Or(r.IfRev, &h.Last)
	}
	a, err := commitRollback(c.Context, f, r, ask)
	return answer(f, a, err, "")
}

// latestReplacement skips the steps of rollouts, and versions that were set again. It returns nil if no change is left.
func latestReplacement(h *keeperapi.History) *keeperapi.Change {
	for _, c := range slices.Backward(h.Changes) {
		if c.Scope.Layer() != keeperapi.LayerCanary && (c.Old == nil || c.New == nil || c.Old.Value != c.New.Value) {
			return &c
		}
	}
	return nil
}
