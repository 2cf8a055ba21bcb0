package fleet

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// backupBytesMax fits the largest state that keepers restore, and all documents, which are encoded as base64 twice.
const backupBytesMax = 128 << 20

func keeperBackupCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "back up the keepers' state to a file", UsageText: "pushctl keeper backup FILE|- [--passphrase-file FILE]",
		Description: `The backup contains the runtime settings (knobs), their history, and the state of frozen settings and rollouts. It also contains the API tokens, the storage limits and the audit log. Nodes are not included, because they register again automatically. Tokens are stored as hashes, which cannot be used to log in. Names and the reasons given for changes are stored as plain text, so the file is created with mode 0600. The items managed with "pushctl config" are included only if you give --passphrase-file, and they are encrypted.

  pushctl keeper backup keepers.json
  pushctl keeper backup keepers.json --passphrase-file passphrase
  pushctl keeper backup - | ssh store 'cat > keepers.json'`,
		Flags:  []cli.Flag{&cli.StringFlag{Name: "passphrase-file", Usage: "include the configuration, encrypted with the passphrase in `FILE` (16 bytes or more)"}},
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, keeperBackup),
	}
}

func keeperBackup(f *app.Fleet, c *cli.Context) error {
	b, err := f.Backup(c.Context)
	if err != nil {
		return err
	}
	file := backupFile{Backup: *b}
	if err := file.addConfig(f, c); err != nil {
		return err
	}
	text, err := json.Marshal(file)
	if err != nil {
		return err
	}
	name := c.Args().First()
	if name == "-" {
		_, err := f.Data().Write(append(text, '\n'))
		return err
	}
	if err := f.WriteFile(name, app.Private, app.Content(append(text, '\n'))); err != nil {
		return fmt.Errorf("keeper backup: %w", err)
	}
	return did(f, table.Rev(b.Revision)+"  "+table.Safe(name)+" written, "+units.Bytes(len(text)), map[string]any{"file": name, "revision": b.Revision})
}

func keeperRestoreCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore the keepers' state from a backup", UsageText: "pushctl keeper restore FILE|- [--dry-run] [--why TEXT]",
		Description: `You can restore into the same cluster or a new cluster. The backup replaces all runtime settings (knobs), including the state of frozen settings and rollouts. It also replaces all API tokens and storage limits. Tokens that were created after the backup are therefore deleted. Use --dry-run to list them first. The token that you are using and the token created by "pushctl init" are kept.

You can undo the changes to settings with "pushctl knob rollback REV". Rollouts that were running at the time of the backup start the waiting time of their current step again.

  pushctl keeper restore keepers.json --dry-run
  pushctl keeper restore keepers.json --why 'new machines'`,
		Flags: append(changeFlags(),
			&cli.StringFlag{Name: "passphrase-file", Usage: "decrypt the configuration with the passphrase in `FILE`"},
			&cli.BoolFlag{Name: "without-config", Usage: "skip the backup's encrypted configuration"}),
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, keeperRestore),
	}
}

func keeperRestore(f *app.Fleet, c *cli.Context) error {
	ask, err := askOf(c)
	if err != nil {
		return err
	}
	if c.IsSet("if-rev") {
		return app.Usagef("keeper restore: --if-rev is not supported; preview the restore with --dry-run")
	}
	text, err := textfile.ReadTextArgument(c.Args().First(), f.In, backupBytesMax)
	var file backupFile
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err == nil && file.Version == 0 {
		err = errors.New("the file is not a keeper backup")
	}
	if err != nil {
		return fmt.Errorf("keeper restore: %w: use a file written by pushctl keeper backup", err)
	}
	if err := file.uploadConfig(f, c); err != nil {
		return err
	}
	a, err := previewed(f, false, ask, func(ask keeperapi.Ask) (*keeperapi.Answer, error) {
		return f.Restore(c.Context, keeperapi.RestoreRequest{Backup: file.Backup, Ask: ask})
	})
	if err == nil {
		if s, err := f.Status(c.Context); err == nil && file.Cluster != "" && s.Cluster != file.Cluster {
			fmt.Fprintln(f.Err, "pushctl: this backup is from other keepers, and lacks the CA and the client token keys of pushctl init. If they have changed, give back ends the new ca.pem and client-tokens.key. To keep both, use pushctl backup and pushctl init --restore")
		}
		for _, r := range a.SkippedItems {
			fmt.Fprintln(f.Err, table.Safe(fmt.Sprintf("pushctl: %s is not restored, because %s refuses the backup's version: %s", r.Knob, r.Node, r.Reason)))
		}
	}
	return answer(f, a, err, "")
}
