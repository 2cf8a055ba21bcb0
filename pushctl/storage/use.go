package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func useCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "use", Usage: "choose the fleet's store, after a loss or if there are two", UsageText: "pushctl store use NODE [--force [--from DIR]] [--why TEXT]",
		Description: `The keepers record which directories are the fleet's store, and no other directory serves. This command records the store of NODE in their place. If NODE has no complete store, it starts an empty one, unless the present store works. Every client gets a gap.

One replica of three, or an outdated copy, is not a complete store. To keep its messages, run the command as root on its host, with --from. It exports the directory to a file beside it before anything changes, and restores that file into the new store.

No store's files are deleted. You can go back to a single store by choosing its node again. Files that a node has moved aside can only be exported, with "pushctl store backup --from", and restored.

Without --force, the command only says what it would give up. If NODE already holds the working store, the command changes nothing, and ends the problem store_replaced. It requires the admin role.

  pushctl store use gw-4
  pushctl store use gw-4 --force --why 'the disk of gw-1 is lost'
  pushctl store use gw-1 --force --from /var/lib/pushd/inbox`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "give up the recorded store"},
			&cli.StringFlag{Name: "from", Usage: "load the messages of the store directory `DIR` into the new store"},
			&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the keepers' log"}},
		Action: e.OnFleet(1, 1, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			change := keeperapi.StoresChange{Use: c.Args().First(), Force: c.Bool("force"), Restores: c.IsSet("from"), Why: c.String("why")}
			switch {
			case change.Use == "":
				return app.Misuse(errors.New("store use: specify the node whose store the fleet is to use"))
			case c.IsSet("from") && (c.String("from") == "" || !change.Force):
				return app.Usagef("--from needs a directory, and --force")
			case c.IsSet("from"):
				return useFrom(f, c, change)
			}
			changed, err := f.ChangeStores(c.Context, change)
			if err != nil {
				return err
			}
			if err := f.AwaitStores(c.Context); err != nil {
				return err
			}
			return f.Print(app.One(changed, func() []string { return []string{table.Safe(changed.Effect)} }))
		}),
	}
}

// useFrom begins a new store with the messages of a directory. The restore gives them new positions, because clients
// may have seen positions beyond the directory's last.
func useFrom(f *app.Fleet, c *cli.Context, change keeperapi.StoresChange) error {
	before, err := f.Stores(c.Context)
	if err != nil {
		return err
	}
	var incomplete error
	file, err := exportBeside(c.Context, f.Options, c.String("from"), &incomplete)
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	defer file.Close()
	changed, err := f.ChangeStores(c.Context, change)
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	if changed.Store.Generation == before.Of(changed.Store.Shard).Generation {
		refusal := fmt.Errorf("nothing was loaded, because the store on %s works: to add a directory's messages to it, use pushctl store backup --from and pushctl store restore. "+
			"An interrupted run of this command has left its export beside the directory, ready to be restored", table.Safe(change.Use))
		return errors.Join(refusal, os.Remove(file.Name()))
	}
	finish := table.Safe("pushctl store restore " + file.Name() + " --shard " + shardName(&changed.Store))
	fmt.Fprintln(f.Err, "waiting for the new store; if this command is interrupted, run", finish)
	err = awaitNewStore(c.Context, f, &changed.Store)
	if err == nil {
		err = restore(c.Context, f.Options, shardName(&changed.Store), &backupFile{File: file.Name()}, file)
	}
	if err != nil {
		return app.Partial(fmt.Errorf("the new store is recorded, but lacks the messages (%w): once pushctl store shows it in sync, run %s", err, finish))
	}
	return errors.Join(os.Remove(file.Name()), incomplete)
}

// exportBeside exports a store directory to a new file beside it, and opens that file. For incomplete, see exportDirectory.
func exportBeside(ctx context.Context, o *app.Options, dir string, incomplete *error) (*os.File, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	f := backupFile{File: fmt.Sprintf("%s.%d.backup", dir, time.Now().Unix())}
	err = o.WriteFile(f.File, app.Private, func(to io.Writer) error {
		from, err := exportDirectory(ctx, o, dir, incomplete)
		if err != nil {
			return err
		}
		defer from.Close()
		return f.verify(o, io.TeeReader(from, to), "exporting")
	})
	if err != nil {
		return nil, err
	}
	return os.Open(f.File)
}

// openWait limits the wait for a new store to open.
const openWait = 2 * time.Minute

// awaitNewStore waits until the store's nodes have started their directories, and a node can read the store.
func awaitNewStore(ctx context.Context, f *app.Fleet, store *keeperapi.Store) error {
	if err := f.AwaitStores(ctx); err != nil {
		return err
	}
	node, err := oneNode(ctx, f.Options)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, openWait)
	defer cancel()
	for {
		s, err := node.Stats(ctx)
		if err == nil && isOpen(s, store) {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return errors.New("it has not opened yet")
		}
	}
}

// isOpen reports whether a node uses the store. It knows the replicas only of its own shard.
func isOpen(s *pushdapi.Stats, store *keeperapi.Store) bool {
	switch b := s.Inbox; {
	case b == nil:
		return false
	case b.Shard == store.Shard:
		return b.Ready && b.State != nil && b.State.InSync() == store.Copies
	}
	return slices.ContainsFunc(s.Inbox.Shards, func(a pushdapi.ShardAccess) bool { return a.Ready && a.Name == shardName(store) })
}

func shardName(store *keeperapi.Store) string { return cmp.Or(store.Shard, keeperapi.MainShard) }
