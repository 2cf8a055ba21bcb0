// Package survivor gets the messages out of a stopped node's replica when the other replicas are lost.
package survivor

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Extract writes a backup of the replica in inbox to dir/store.backup, moves the unchanged replica to dir/inbox, and
// leaves an empty store with one replica in its place. It can be repeated after an interruption.
func Extract(ctx context.Context, inbox, dir string, log *slog.Logger) error {
	replica := &engine.Store{Format: natsformat.Format{}, Dir: inbox}
	kept := filepath.Join(dir, "inbox")
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	_, err = os.Stat(kept)
	if errors.Is(err, fs.ErrNotExist) {
		err = writeBackup(ctx, replica, dir, log)
		if err == nil {
			err = os.Rename(inbox, kept)
		}
	}
	if err != nil {
		return err
	}
	return replica.BeginAlone()
}

// lockDir keeps a repetition away from an extraction that has outlived its pushctl.
func lockDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// writeBackup works on a copy, because a server changes the files that it opens.
func writeBackup(ctx context.Context, replica *engine.Store, dir string, log *slog.Logger) error {
	scratch := filepath.Join(dir, "scratch")
	if err := errors.Join(os.RemoveAll(scratch), os.MkdirAll(scratch, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	copied, err := replica.CopyStandalone(scratch)
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(scratch, "backup")
	if err != nil {
		return err
	}
	if err := errors.Join(export(ctx, copied, file, log), file.Sync(), file.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(file.Name(), filepath.Join(dir, "store.backup")), durable.SyncDir(dir))
}

func export(ctx context.Context, s *engine.Store, w io.Writer, log *slog.Logger) error {
	const name = "survivor"
	e, err := engine.Open(engine.Config{Node: name, Store: s, Log: log, IgnoreWarning: natsformat.IsExpectedWarning})
	if err != nil {
		return err
	}
	defer e.Close(ctx)
	conn, err := e.Local()
	if err != nil {
		return err
	}
	client, err := streams.New(streams.Config{Conn: conn, Replicas: 1, Knobs: streams.NewKnobs(knob.NewRegistry()), Log: log})
	if err != nil {
		return err
	}
	return maintenance.New(client, nil, maintenance.Config{Node: name}).Backup(ctx, w) // a backup needs only the client
}
