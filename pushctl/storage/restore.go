package storage

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// ageHeader starts the files of pushctl backup.
const ageHeader = "age-encryption.org/"

func restoreCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore the message store from a backup", UsageText: "pushctl store restore FILE|- [--shard NAME] [--dry-run]",
		Description: `The whole file is verified before anything changes. The store then accepts no messages until the restore has finished, but clients stay connected. The restore keeps any unacknowledged messages, durable group subscriptions and broadcast jobs that are missing from the backup.

Afterwards, each client receives a "gap" frame, which warns it that it may have missed messages. The client then receives its user's unacknowledged messages, followed by all new messages. This command requires the admin role.

  pushctl store restore store.backup --dry-run
  pushctl store restore store.backup`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "dry-run", Usage: "only verify the file and show its contents, without contacting a node"},
			&cli.StringFlag{Name: "shard", Usage: "restore only the shard `NAME` (default: all shards in the backup)"}},
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			f, from := backupFile{File: c.Args().First()}, o.In
			if f.File != "-" {
				file, err := os.Open(f.File)
				if err != nil {
					return err
				}
				defer file.Close()
				from = file
			}
			buffered := bufio.NewReader(from)
			if start, _ := buffered.Peek(len(ageHeader)); string(start) == ageHeader { // verify reports a read error
				return fmt.Errorf("%s is encrypted, like a backup of the whole fleet from pushctl backup; nothing was changed. Load such a backup with pushctl restore %[1]s --passphrase-file FILE", table.Safe(f.File))
			}
			from = buffered
			if !c.Bool("dry-run") {
				return restore(c.Context, o, c.String("shard"), &f, from)
			}
			if err := f.verify(o, from, "verifying"); err != nil {
				return f.refusal(err)
			}
			return o.Print(app.One(f, func() []string {
				return []string{table.Safe(f.File) + " is intact, created " + f.Created.Format(time.RFC3339), contents(f.Counts)}
			}))
		}),
	}
}

func (f *backupFile) refusal(err error) error {
	return fmt.Errorf("%s: %w; nothing was changed. Use a complete file from pushctl store backup", table.Safe(f.File), err)
}

func restore(ctx context.Context, o *app.Options, shard string, f *backupFile, from io.Reader) error {
	node, err := oneNode(ctx, o)
	if err != nil {
		return err
	}
	// The node verifies the file too, but may close the connection before its reason can be read.
	in, out := io.Pipe()
	defer in.Close()
	verdict := make(chan error, 1)
	go func() { // ends with the file, or when in is closed
		err := f.verify(o, io.TeeReader(from, out), "uploading")
		verdict <- err
		out.CloseWithError(err)
	}()
	progress := app.Progress{Options: o}
	r, err := node.RestoreStore(ctx, shard, io.NopCloser(in), func(s pushdapi.RestoreStep) { progress.Tell(table.RestoreStep(s)) })
	if err != nil {
		if len(verdict) > 0 {
			if bad := <-verdict; bad != nil {
				return f.refusal(bad)
			}
		}
		return err
	}
	return o.Print(app.One(r, func() []string {
		lines := []string{"restored the backup of " + r.Created.Format(time.RFC3339), contents(r.Counts)}
		if r.Shards != nil {
			lines = append(lines, table.Safe("shards: "+strings.Join(r.Shards, ", ")))
		}
		if r.Expired > 0 {
			lines = append(lines, "skipped "+units.Plural(r.Expired, "message")+" older than inbox.age_max")
		}
		if r.Kept > 0 {
			lines = append(lines, "kept "+units.Plural(r.Kept, "newer message"))
		}
		return lines
	}))
}

func resumeCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "let a paused message store accept messages again", UsageText: "pushctl store resume",
		Description: `Use this command to cancel "pushctl store shrink", or to abandon a restore that did not finish. After an abandoned restore, the store keeps the unacknowledged messages that it holds at that point. Clients receive a "gap" frame, which warns them that they may have missed messages. This command requires the admin role.

  pushctl store resume`,
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			node, err := oneNode(c.Context, o)
			if err != nil {
				return err
			}
			r, err := node.ResumeStore(c.Context)
			if err != nil {
				return err
			}
			return o.Print(app.One(r, func() []string {
				if r.PausedFor == "" {
					return []string{"the store was not paused"}
				}
				return []string{"the store accepts messages again"}
			}))
		}),
	}
}
