// Package maintain runs an operator's long operations on the message store, and puts their errors in
// the form of the admin API.
package maintain

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config is what New needs.
type Config struct {
	Store   *shards.Store
	Shard   string                 // of the node's replica; "" is the main shard
	Replica func() *engine.Replica // may return nil
	Dir     string                 // for temporary files
	Log     *slog.Logger
	// Ask returns the answer of a node, which may be this one, or nil.
	Ask func(ctx context.Context, node, question string) []byte
	// Removed reports whether a node is locked out of the fleet.
	Removed func(node string) bool
	// Revocations says what a restore must not bring back.
	Revocations *revocation.Record
}

// Service serves one node. Its methods may be called from any goroutine.
type Service struct {
	Config
	busy sync.Mutex // held for a backup or restore
}

// New returns a Service.
func New(c Config) *Service { return &Service{Config: c} }

// progressEvery limits how often a restore reports on one step.
const progressEvery = 250 * time.Millisecond

func refuse(status int, code, format string, args ...any) error {
	return &pushdapi.Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// storeError describes a failure of the store.
func storeError(err error) error {
	if paused, ok := errors.AsType[*streams.PausedError](err); ok {
		return refuse(http.StatusConflict, "store_paused", "%s", paused)
	}
	if errors.Is(err, engine.ErrDamaged) {
		return refuse(http.StatusServiceUnavailable, "store_failed", "%s; try again when the node has rebuilt its replica, or, with --inbox 1, restore an earlier backup or restart the node, which gives up the damaged records", err)
	}
	if _, described := errors.AsType[*pushdapi.Error](err); described || err == nil {
		return err
	}
	return refuse(http.StatusServiceUnavailable, "store_failed", "the store failed: %s; check it with pushctl store, and try again", err)
}

// begin reserves the node for an operation on one shard, or on all for "". Unless it fails, the caller unlocks busy.
func (s *Service) begin(ctx context.Context, shard string) ([]target, error) {
	targets, err := s.open(ctx, s.Store.Layout(), shard)
	if err != nil {
		return nil, err
	}
	if !s.busy.TryLock() {
		return nil, refuse(http.StatusServiceUnavailable, "busy", "a backup or restore is running on this node: wait for it to finish")
	}
	return targets, nil
}

// Backup writes a backup of one shard to w, or of all for "".
func (s *Service) Backup(ctx context.Context, shard string, w io.Writer) error {
	from, err := s.begin(ctx, shard)
	if err != nil {
		return err
	}
	defer s.busy.Unlock()
	for _, t := range from { // before the first byte, because an error cannot be reported after it
		if err := t.probe(ctx); err != nil {
			return t.named(err)
		}
	}
	if from[0].layout.Len() > 1 {
		return s.backupAll(ctx, from, w)
	}
	return storeError(from[0].Maintenance.Backup(ctx, w))
}

// Restore reads a backup to its end and restores one shard from it, or all for "". From then on, the end of ctx does not stop it.
// progress is first called after the backup has been verified.
func (s *Service) Restore(ctx context.Context, shard string, backup io.Reader, progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error) {
	into, err := s.begin(ctx, shard)
	if err != nil {
		return nil, err
	}
	defer s.busy.Unlock()
	file, err := s.tempFile()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	copied := &upload{file: file, limit: uploadMax(into)}
	h, _, err := storebackup.Read(io.TeeReader(backup, copied), nil)
	if copied.refusal != nil {
		return nil, badBackup(copied.refusal)
	}
	if err != nil {
		if disk, ok := errors.AsType[*os.PathError](err); ok {
			return nil, fmt.Errorf("cannot keep a temporary copy of the backup in %s: %w", s.Dir, disk.Err)
		}
		return nil, badBackup(err)
	}
	if into[0].layout.Len() > 1 {
		return s.restoreAll(ctx, into, file, h, progress)
	}
	return s.restore(ctx, into[0].Inbox, file, false, progress)
}

func badBackup(err error) error {
	return refuse(http.StatusBadRequest, "bad_backup", "%s; nothing was changed", err)
}

func (s *Service) restore(ctx context.Context, b *inbox.Inbox, backup io.ReadSeeker, lossless bool, progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error) {
	scratch, err := s.tempFile()
	if err != nil {
		return nil, err
	}
	defer scratch.Close()
	result, err := b.Maintenance.Restore(context.WithoutCancel(ctx), maintenance.Restoring{Backup: backup, Scratch: scratch, Lossless: lossless,
		MergeJob: jobs.Merge, Revise: s.withoutRevoked, Edited: s.noteEdit, Progress: throttled(progress)})
	if _, ok := errors.AsType[maintenance.BackupError](err); ok {
		return nil, badBackup(err)
	}
	if err != nil {
		s.Log.Error("the restore of the message store failed; the store may stay paused until a restore succeeds", "err", err)
		return nil, storeError(err)
	}
	s.Log.Info("restored the message store", "backup_created", result.Created, "messages", result.Messages, "kept", result.Kept)
	return &result, nil
}

// throttled reports each new step, and the same step once in progressEvery.
func throttled(progress func(pushdapi.RestoreStep)) func(step string, done, of uint64) {
	var step string
	var reported time.Time
	return func(now string, done, of uint64) {
		if now != step || time.Since(reported) >= progressEvery {
			step, reported = now, time.Now()
			progress(pushdapi.RestoreStep{Step: step, Done: done, Of: of})
		}
	}
}

// tempFile returns a file without a name, so that a crash leaves no copy of messages behind.
func (s *Service) tempFile() (*os.File, error) {
	f, err := os.CreateTemp(s.Dir, "restore-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Resume ends a pause of each shard. After an unfinished restore, a shard keeps the messages that it has.
func (s *Service) Resume(ctx context.Context) (r pushdapi.StoreResumed, err error) {
	all, err := s.begin(ctx, "")
	if err != nil {
		return r, err
	}
	defer s.busy.Unlock()
	for _, t := range all {
		one, err := s.resume(ctx, t.Inbox)
		if r.PausedFor = cmp.Or(r.PausedFor, one.PausedFor); err != nil {
			return r, t.named(err)
		}
	}
	return r, nil
}

func (s *Service) resume(ctx context.Context, b *inbox.Inbox) (r pushdapi.StoreResumed, err error) {
	if r.PausedFor, err = b.Maintenance.Paused(ctx); err != nil || r.PausedFor == "" {
		return r, storeError(err)
	}
	if r.PausedFor == streams.PausedForShrink {
		return r, storeError(b.Maintenance.CancelShrink(ctx, s.confirmNotSole))
	}
	var empty bytes.Buffer
	w, _ := storebackup.NewWriter(&empty, storebackup.Header{}) // a buffer does not fail
	_ = w.Close()
	_, err = s.restore(ctx, b, bytes.NewReader(empty.Bytes()), false, func(pushdapi.RestoreStep) {})
	return r, err
}
