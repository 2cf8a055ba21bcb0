package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Restore loads a backup into a running fleet.
func Restore(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Category: "fleet", Usage: "load a file from pushctl backup into a running fleet",
		UsageText: "pushctl restore FILE --passphrase-file FILE [--all] [--dry-run]",
		Description: `Start the keepers and the nodes of all shards first. The command verifies the whole file, and then restores the stored messages, the follows and the jobs. Whatever the fleet has revoked, deleted or erased since the backup stays so. Every client gets a "gap". If the command is interrupted, run it again. It requires the admin role.

With --all, it also replaces the knobs, the configuration with its keys, and the API tokens except for yours. Keepers that were created after the backup get all of that without the flag, and the shards too. If a fleet from "pushctl init" is lost, use "pushctl init --restore" instead.

  pushctl restore fleet.age --passphrase-file passphrase`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "passphrase-file", Usage: "read the backup's passphrase from `FILE`"},
			&cli.BoolFlag{Name: "all", Usage: "also return to the backup's API tokens, knobs and configuration, even if they were revoked or replaced since"},
			&cli.BoolFlag{Name: "dry-run", Usage: "verify the file and show the effect on API tokens, but change nothing"}},
		Action: withFleet(e, 1, 1, restoreFleet),
	}
}

type restoreResult struct {
	File    string                    `json:"file"`
	Created time.Time                 `json:"created"`
	Tokens  *keeperapi.RestoredTokens `json:"tokens,omitempty"`
	DryRun  bool                      `json:"dry_run,omitempty"`
	All     bool                      `json:"all"` // the API tokens, knobs and configuration are restored too
}

func (r *restoreResult) lines() (lines []string) {
	if !r.All {
		lines = append(lines, "the API tokens, knobs and configuration stay as they are; --all restores them too")
	}
	if r.Tokens != nil && len(r.Tokens.Deleted) > 0 {
		lines = append(lines, table.Safe("the restore deletes these API tokens: "+strings.Join(r.Tokens.Deleted, ", ")))
	}
	if r.Tokens != nil && len(r.Tokens.Revived) > 0 {
		lines = append(lines, revivalWarning(r.Tokens.Revived))
	}
	if r.DryRun {
		return append(lines, "the backup of "+r.Created.Format(time.RFC3339)+" is intact; nothing was changed")
	}
	return append(lines, "restored the backup of "+r.Created.Format(time.RFC3339))
}

func restoreFleet(f *app.Fleet, c *cli.Context) error {
	ctx, file := c.Context, c.Args().First()
	passphrase, err := givenPassphrase(c)
	if err != nil {
		return err
	}
	m, err := readArchive(file, passphrase, (*manifest).verify)
	if err != nil {
		return fmt.Errorf("cannot restore %s: %w; nothing was changed: use a complete backup and its passphrase", file, err)
	}
	node, hasStore, err := anyNode(ctx, f)
	if err != nil {
		return err
	}
	if m.HasStore && !hasStore {
		return errors.New("the backup has stored messages, but this fleet has no store, so nothing was changed: start the nodes with --inbox")
	}
	status, err := f.Status(ctx)
	if err != nil {
		return err
	}
	audit, err := f.Audit(ctx, 0, keeperapi.Read{})
	if err != nil {
		return err
	}
	r := &restoreResult{File: file, Created: m.Fleet.Backup.At.Go().UTC(), DryRun: c.Bool("dry-run"),
		All: c.Bool("all") || createdAfter(&m.Fleet.Backup, status.Cluster, audit)}
	if r.All {
		answer, err := m.restoreKeepers(ctx, f, keeperapi.RestoreRequest{Ask: keeperapi.Ask{Why: "pushctl restore", DryRun: r.DryRun}})
		if err != nil {
			return err
		}
		r.Tokens = answer.Tokens
	}
	if m.Revocations != "" && !r.DryRun { // after the knobs that say how long they are kept
		if err := m.spreadRevocations(ctx, f, node); err != nil {
			return app.Partial(fmt.Errorf("%w; correct that, and repeat this command", err))
		}
	}
	if !r.DryRun {
		if err := m.spreadLastValues(ctx, f); err != nil {
			return app.Partial(fmt.Errorf("%w; correct that, and repeat this command", err))
		}
	}
	if m.HasStore && !r.DryRun {
		if err := restoreAllShards(ctx, f, node, file, passphrase, r.All); err != nil {
			return app.Partial(fmt.Errorf("not all messages were restored: %w; correct that, and repeat this command", err))
		}
	}
	return f.Print(app.One(r, r.lines))
}

// createdAfter reports whether keepers were created after a backup, so that they have taken back nothing that it has.
// The name of the cluster is not enough, because a recovery and a restore change it. Both keep the audit log.
func createdAfter(b *keeperapi.Backup, cluster string, audit []keeperapi.Audit) bool {
	return cluster != b.Cluster && (len(audit) == 0 || audit[0].At > b.At)
}

// restoreAllShards restores the messages. restoredPlacement says that the fleet has taken its shards from the backup.
func restoreAllShards(ctx context.Context, f *app.Fleet, node *pushdapi.Client, file, passphrase string, restoredPlacement bool) error {
	placement, err := f.Placement(ctx)
	if restoredPlacement {
		placement, err = settledPlacement(ctx, f)
	}
	if err != nil {
		return err
	}
	if missing := slices.DeleteFunc(slices.Clone(placement.Shards), func(shard string) bool { return hasNodes(placement, shard) }); len(missing) > 0 {
		return fmt.Errorf("the shard %s has no running node: start one with --shard %[1]s and --inbox", table.Safe(missing[0]))
	}
	if err := await(ctx, pushd, func() bool { return knowsShards(ctx, node, placement) != nil }); err != nil {
		return err
	}
	return uploadStore(ctx, f.Options, node, file, passphrase, "")
}
