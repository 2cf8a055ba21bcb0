package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// Backup writes all of a fleet's data to one file.
func Backup(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "backup", Category: "fleet", Usage: "back up the whole fleet to one encrypted file",
		UsageText: "pushctl backup [FILE] [--passphrase-file FILE] [--keep N] [--force] …",
		Description: `The file has the keepers' state, the configuration, the revocations, the stored last values and the stored messages of all shards. Without FILE, it is written to /var/backups/pushfleet, and the oldest backups there are deleted.

In a fleet from "pushctl init", run this command as root on a host with a keeper. The file then has the CA too, and "pushctl init --restore" restores it. Any other fleet needs the admin role and --passphrase-file, and "pushctl restore" restores it.

  pushctl backup
  pushctl backup fleet.age`,
		Flags: []cli.Flag{passphraseFlag(),
			&cli.IntFlag{Name: "keep", Value: 7, Usage: "without FILE: keep the newest `N` backups (default: 7)"},
			&cli.BoolFlag{Name: "force", Usage: "replace FILE if it exists"},
			&cli.StringFlag{Name: "root", Usage: "use the host that was set up with --root `DIR`"}},
		Action: e.Here(0, 1, backUp),
	}
}

func passphraseFlag() cli.Flag {
	return &cli.StringFlag{Name: "passphrase-file", Usage: "read the backup's passphrase from `FILE` (default: /etc/pushd/backup-passphrase)"}
}

func backUp(o *app.Options, c *cli.Context) error {
	if c.Int("keep") < 1 {
		return app.Usagef("--keep: keep at least 1 backup")
	}
	if c.Args().First() == "-" {
		return app.Usagef("backup: to write to the standard output, give /dev/stdout")
	}
	old, err := os.Stat(c.Args().First())
	if err == nil && old.Mode().IsRegular() && old.Size() > 0 && !c.Bool("force") { // mktemp and shell redirections make empty files
		return fmt.Errorf("%s already exists: choose another name, or add --force to replace it", c.Args().First())
	}
	if machine := (&host{}); !c.IsSet("root") && machine.readInstallation() == nil && machine.installed == nil && !machine.emptied {
		return withFleet(o.Env, 0, 1, backUpFleet)(c)
	}
	h, err := openHost(c)
	if err != nil {
		return err
	}
	if !h.hasKeeper() {
		return errNoKeeper
	}
	if h.journal.restoring() {
		return errors.New("a restore has not finished: repeat pushctl init --restore first")
	}
	if h.journal.Recovery != nil {
		return errors.New("a recovery has not finished: repeat pushctl recover first")
	}
	file, err := h.takeBackup(o, c)
	if err != nil && c.NArg() == 0 && c.Context.Err() == nil { // nobody reads the output of a scheduled backup
		return errors.Join(err, h.mark(pushdapi.BackupFailedFile, err.Error()))
	}
	if err != nil {
		return err
	}
	return printWritten(o, file)
}

var errNoKeeper = errors.New("this host has no keeper from pushctl init or join: run this command as root on a host that has one")

func printWritten(o *app.Options, file string) error {
	return o.Print(app.One(map[string]string{"file": file}, func() []string { return []string{file + " written"} }))
}

// saveBackup writes FILE, or else a new file in the directory of the backups, from which it deletes the oldest.
func (h *host) saveBackup(o *app.Options, c *cli.Context, write func(io.Writer) error) (file string, err error) {
	if c.NArg() > 0 {
		return c.Args().First(), o.WriteFile(c.Args().First(), app.Private, write)
	}
	file = filepath.Join(h.backupDir(), o.Now().UTC().Format(backupName))
	if err = os.MkdirAll(h.backupDir(), 0o700); err == nil {
		err = o.WriteFile(file, app.Private, write)
	}
	if err == nil {
		err = pruneBackups(file, c.Int("keep"))
	}
	return file, err
}

func (h *host) takeBackup(o *app.Options, c *cli.Context) (file string, err error) {
	if c.NArg() == 0 && h.root == "" && exists(backupTimerLink) { // a former spare has had no reason to expect backups
		if err := h.markScheduled(); err != nil {
			return "", err
		}
	}
	passphrase, err := readPassphrase(cmp.Or(c.String("passphrase-file"), h.currentPassphraseFile()))
	if err == nil && !c.IsSet("passphrase-file") {
		err = h.updateKeeperPassphrase(passphrase)
	}
	if err != nil {
		return "", err
	}
	file, err = h.saveBackup(o, c, func(w io.Writer) error { return h.writeBackup(c.Context, o, w, passphrase) })
	if err == nil {
		err = errors.Join(h.mark(pushdapi.BackupDoneFile, ""), os.RemoveAll(filepath.Join(h.nodeState(), pushdapi.BackupFailedFile)))
	}
	return file, err
}

func (h *host) localNode(o *app.Options) *pushdapi.Client {
	return o.Client(cmp.Or(h.installed.Socket, h.adminSocket()))
}

func (h *host) writeBackup(ctx context.Context, o *app.Options, w io.Writer, passphrase string) error {
	f, node := h.localFleet(o), h.localNode(o)
	defer f.Close()
	defer node.Close()
	current, err := f.Backup(ctx) // from the leader
	if err != nil {
		return fmt.Errorf("cannot back up the keepers: %w", err)
	}
	stats, err := node.Stats(ctx)
	if err != nil {
		return fmt.Errorf("cannot reach this host's node: %w", err)
	}
	export, err := f.Export(ctx)
	if err != nil {
		return fmt.Errorf("cannot export the fleet: %w; check this host's keeper with pushctl keeper status", err)
	}
	if export.Backup.Revision < current.Revision {
		return errors.New("this host's keeper is behind the leader: try again, or see pushctl keeper status")
	}
	m := &manifest{Format: archiveFormat, Fleet: *export, HasStore: stats.Inbox != nil}
	m.Files, err = h.configFiles()
	if err != nil {
		return err
	}
	placement, err := f.Placement(ctx)
	if err != nil {
		return fmt.Errorf("cannot read the shards: %w", err)
	}
	m.Regions = regionsOf(placement)
	return m.write(ctx, o, w, node, passphrase)
}

// write adds the revocations, the last values and the messages of all shards to the manifest.
func (m *manifest) write(ctx context.Context, o *app.Options, w io.Writer, node *pushdapi.Client, passphrase string) error {
	if err := m.addRevocations(ctx, node); err != nil {
		return err
	}
	if err := m.addLastValues(ctx, node); err != nil {
		return err
	}
	if !m.HasStore {
		fmt.Fprintln(o.Err, "this node has no store, so the backup has no messages")
		return writeArchive(w, passphrase, m, strings.NewReader(""))
	}
	store, err := node.BackupStore(ctx, "")
	if err != nil {
		return fmt.Errorf("cannot back up the store: %w", err)
	}
	defer store.Close()
	return writeArchive(w, passphrase, m, store)
}

func (h *host) configFiles() (map[string][]byte, error) {
	entries, err := os.ReadDir(h.path("etc/pushd"))
	files := map[string][]byte{}
	for _, e := range entries {
		path := h.path("etc/pushd", e.Name())
		info, missing := os.Stat(path)
		if err == nil && missing == nil && info.Mode().IsRegular() && path != h.passphraseFile() && path != h.journalFile() {
			files[e.Name()], err = os.ReadFile(path)
		}
	}
	return files, err
}
