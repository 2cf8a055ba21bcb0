// Package survivor gets the messages out of a store directory that no node serves, such as the last of three replicas.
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

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Extract writes a backup of the replica in inbox to dir/store.backup, and moves the unchanged replica to dir/inbox.
// node is the name under which the replica ran. Extract can be repeated after an interruption.
func Extract(ctx context.Context, node, inbox, dir string, log *slog.Logger) error {
	kept := filepath.Join(dir, "inbox")
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	_, err = os.Stat(kept)
	if errors.Is(err, fs.ErrNotExist) {
		err = writeBackup(ctx, node, inbox, dir, log)
		if err == nil {
			err = os.Rename(inbox, kept)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(inbox, 0o700), durable.SyncDir(dir), durable.SyncDir(filepath.Dir(dir)), durable.SyncDir(filepath.Dir(inbox)))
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

func writeBackup(ctx context.Context, node, inbox, dir string, log *slog.Logger) error {
	partial := filepath.Join(dir, "store.backup.partial")
	file, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(partial)
	err = Export(ctx, node, inbox, filepath.Join(dir, "scratch"), file, log)
	if errors.Is(err, ErrIncomplete) { // the store has logged the loss, and a recovery gives all clients a gap
		err = nil
	}
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(partial, filepath.Join(dir, "store.backup")), durable.SyncDir(dir))
}

// ErrIncomplete is returned by Export after it has written a valid backup of what is intact.
var ErrIncomplete = errors.New("the directory is damaged, so the backup lacks the damaged records")

// Export writes a backup of a directory that no node serves. It works on a copy in scratch, because a server changes
// the files that it opens. node may be empty unless the directory is a replica of release 0.4.0 or earlier.
func Export(ctx context.Context, node, from, scratch string, w io.Writer, log *slog.Logger) error {
	if err := errors.Join(os.RemoveAll(scratch), os.MkdirAll(scratch, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	copied, err := (&engine.Store{Format: natsformat.Format{}, Node: node}).CopyStandalone(ctx, from, scratch, log)
	if err != nil {
		return err
	}
	return export(ctx, copied, w, log)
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
	err = maintenance.New(client, nil, maintenance.Config{Node: name}).Backup(ctx, w) // a backup needs only the client
	if err == nil && e.DamageCount() > 0 {
		return ErrIncomplete
	}
	return err
}
