package setup

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// This file backs up a running fleet through its APIs, without access to a host's files.

// withFleet is the action of a command that calls both keepers and nodes.
func withFleet(e *app.Env, least, most int, action func(*app.Fleet, *cli.Context) error) cli.ActionFunc {
	return e.OnFleet(least, most, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) (err error) {
		if f.Options, err = e.Options(c); err != nil {
			return err
		}
		return action(f, c)
	})
}

// anyNode returns a node that responds, and whether it expects a store.
func anyNode(ctx context.Context, f *app.Fleet) (node *pushdapi.Client, hasStore bool, err error) {
	nodes, err := f.NearestClients(ctx)
	if err != nil {
		return nil, false, err
	}
	node, err = app.First(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.Client, error) {
		_, err := node.Version(ctx)
		return node, err
	})
	if err != nil {
		return nil, false, err
	}
	stats, err := node.Stats(ctx)
	return node, err == nil && stats.Inbox != nil, err
}

func givenPassphrase(c *cli.Context) (string, error) {
	if !c.IsSet("passphrase-file") {
		return "", app.Usagef("add --passphrase-file FILE, with the backup's passphrase of at least %d bytes", passphraseMin)
	}
	return readPassphrase(c.String("passphrase-file"))
}

// backUpFleet is pushctl backup for a fleet that was not created with pushctl init.
func backUpFleet(f *app.Fleet, c *cli.Context) error {
	ctx := c.Context
	trust, err := f.Trust(ctx)
	if err != nil {
		return err
	}
	if trust.Pin != "" { // the backup would lack the CA
		return errNoKeeper
	}
	passphrase, err := givenPassphrase(c)
	if err != nil {
		return err
	}
	m, err := exportKeepers(ctx, f, passphrase)
	if err != nil {
		return fmt.Errorf("cannot back up the keepers: %w", err)
	}
	node, hasStore, err := anyNode(ctx, f)
	if err != nil {
		return err
	}
	record, err := f.Stores(ctx)
	if err != nil {
		return err
	}
	m.HasStore = hasStore || len(record.Nodes()) > 0 // a store that is down fails the backup
	file, err := (&host{}).saveBackup(f.Options, c, func(w io.Writer) error { return m.write(ctx, f.Options, w, node, passphrase) })
	if err != nil {
		return err
	}
	return printWritten(f.Options, file)
}

func exportKeepers(ctx context.Context, f *app.Fleet, passphrase string) (*manifest, error) {
	backup, err := f.Backup(ctx)
	if err != nil {
		return nil, err
	}
	sealed, err := f.ExportDocuments(ctx, passphrase)
	if err != nil {
		return nil, err
	}
	// The passphrase has reached the keepers as JSON, which replaces each byte that is not UTF-8.
	documents, err := configitem.Open(sealed, string([]rune(passphrase)))
	return &manifest{Format: archiveFormat, WithoutCA: true, Fleet: keeperapi.FleetExport{Backup: *backup, Documents: documents}}, err
}
