// Package storage has the commands that maintain the message store.
package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Commands returns the subcommands of pushctl store.
func Commands(e *app.Env) []*cli.Command {
	return []*cli.Command{useCommand(e), resumeCommand(e), shrinkCommand(e), backupCommand(e), restoreCommand(e)}
}

// oneNode returns the first node that answers. An operation is not repeated on another node.
func oneNode(ctx context.Context, o *app.Options) (*pushdapi.Client, error) {
	nodes, err := o.Clients(ctx)
	if err != nil {
		return nil, err
	}
	return app.First(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.Client, error) {
		_, err := node.Version(ctx)
		return node, err
	})
}

// backupFile is the document of store backup, and of store restore --dry-run.
type backupFile struct {
	File    string    `json:"file"`
	Created time.Time `json:"created"`
	Bytes   int64     `json:"bytes"`
	storebackup.Counts
}

func contents(c storebackup.Counts) string {
	return fmt.Sprintf("%s, %s, the follows of %s, %s", units.Plural(c.Messages, "message"), units.Plural(c.Acks, "acknowledgement"),
		units.Plural(c.Follows, "user"), units.Plural(c.JobRecords, "job record"))
}

func (f *backupFile) Write(b []byte) (int, error) {
	f.Bytes += int64(len(b))
	return len(b), nil
}

// verify reads a backup to its end, and fills in what it holds.
func (f *backupFile) verify(o *app.Options, from io.Reader, doing string) error {
	progress, done := app.Progress{Options: o}, uint64(0)
	h, counts, err := storebackup.Read(io.TeeReader(from, f), func(h *storebackup.Header, _ *storebackup.Record) error {
		if done++; done%progressRecords == 0 {
			progress.Tell(fmt.Sprintf("%s: %s of about %s records, %s", doing, units.Count(done), units.Count(h.Records), units.Bytes(f.Bytes)))
		}
		return nil
	})
	f.Created, f.Counts = h.Created, counts
	return err
}

// progressRecords is the number of records between two reports.
const progressRecords = 5000

// backupSource returns the function that begins to read the backup. For incomplete, see exportDirectory.
func backupSource(o *app.Options, c *cli.Context, incomplete *error) (open func() (io.ReadCloser, error), err error) {
	if c.IsSet("from") {
		if c.IsSet("shard") {
			return nil, app.Usagef("a directory holds one shard: leave out --shard")
		}
		return func() (io.ReadCloser, error) { return exportDirectory(c.Context, o, c.String("from"), incomplete) }, nil
	}
	node, err := oneNode(c.Context, o)
	return func() (io.ReadCloser, error) { return node.BackupStore(c.Context, c.String("shard")) }, err
}

// exportDirectory reads a store directory with pushd, which has the NATS server. If the backup lacks damaged records, it
// sets incomplete before the reader ends.
func exportDirectory(ctx context.Context, o *app.Options, dir string, incomplete *error) (io.ReadCloser, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	cmd := exec.CommandContext(ctx, app.Sibling("pushd"), "export-store", dir)
	cmd.Stdout, cmd.Stderr = w, o.Err
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it deletes its copy
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("--from needs pushd on this machine: %w", err)
	}
	go func() { // ends with pushd
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() == storebackup.ExitIncomplete {
			*incomplete = app.Partial(fmt.Errorf("%s is damaged, so the backup has only its intact records", dir))
		} else if err != nil {
			w.CloseWithError(fmt.Errorf("cannot export %s", dir))
		}
		w.Close()
	}()
	return r, nil
}

func backupCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "back up the message store to a file", UsageText: "pushctl store backup FILE|- [--shard NAME | --from DIR]",
		Description: `The store stays online during the backup. The backup contains the messages, acknowledgements, durable group subscriptions and broadcast jobs that were stored before the command began. An existing FILE is replaced only after the checksum of the new backup has been verified. The messages in the file are not encrypted, so the file is created with mode 0600. The command fails while the store has damaged records. It requires the admin role.

With --from, the command exports a store directory on this machine that no node serves, such as an old store or a copy. It leaves the directory unchanged, and needs space for a temporary copy beside it. If the directory is damaged, the command saves the intact records, and exits with status 3.

  pushctl store backup store.backup
  pushctl store backup - | zstd > store.backup.zst
  pushctl store backup old.backup --from /var/lib/pushd/inbox`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "shard", Usage: "back up only the shard `NAME` (default: all)"},
			&cli.StringFlag{Name: "from", Usage: "read the unused store directory `DIR` instead of the running store"}},
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			var incomplete error
			open, err := backupSource(o, c, &incomplete)
			if err != nil {
				return err
			}
			f := backupFile{File: c.Args().First()}
			download := func(to io.Writer) error {
				from, err := open()
				if err != nil {
					return err
				}
				defer from.Close()
				err = f.verify(o, io.TeeReader(from, to), "backing up")
				if errors.Is(err, storebackup.ErrTruncated) {
					err = fmt.Errorf("%w: the node stopped sending the backup, which it also does when it finds damage; see pushctl status, and try again", err)
				}
				return err
			}
			if f.File == "-" {
				err := download(o.Data())
				return cmp.Or(err, incomplete)
			}
			if err := o.WriteFile(f.File, app.Private, download); err != nil {
				return err
			}
			return cmp.Or(o.Print(app.One(f, func() []string {
				return []string{table.Safe(f.File) + " written, " + units.Bytes(f.Bytes), contents(f.Counts)}
			})), incomplete)
		}),
	}
}
