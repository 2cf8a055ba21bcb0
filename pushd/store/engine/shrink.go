package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// MetaSoleReplica is the key of stream metadata that names the node whose replica is complete and
// may become the only copy. No replica may do that otherwise, because it could lack messages.
const MetaSoleReplica = "pushfleet.sole"

// AwaitReplica waits until this node's disk has the streams up to the positions.
func (r *Replica) AwaitReplica(ctx context.Context, positions map[string]uint64) error {
	dir := r.streamsRoot()
	for stream := range positions {
		if !exists(filepath.Join(r.store.Format.StreamsDir(dir), stream)) {
			return fmt.Errorf("this node has no replica of %s", stream)
		}
	}
	if err := errors.Join(r.damage(), poll(ctx, func() error { return r.hasApplied(positions) })); err != nil {
		return err
	}
	if _, err := r.compactLogs(ctx, positions); err != nil { // which writes the blocks
		return err
	}
	return syncAll(dir)
}

// AwaitSoleReplica waits until this node's disk has MetaSoleReplica with the node's name.
func (r *Replica) AwaitSoleReplica(ctx context.Context) error {
	err := poll(ctx, func() error {
		if !r.store.isSoleReplica() {
			return errors.New("the replica has not yet been marked as the only remaining replica")
		}
		return nil
	})
	return errors.Join(err, syncAll(r.streamsRoot()))
}

// CheckNotSoleReplica returns nil if this node runs as one of three replicas, and could not become the
// only copy even after a power failure. r may be nil.
func (r *Replica) CheckNotSoleReplica() error {
	if !r.IsClustered() || r.store.isSoleReplica() {
		return errors.New("this node is not confirmed as one of three replicas; its replica could still become the store's only replica")
	}
	return syncAll(r.streamsRoot())
}

// AwaitNotSoleReplica waits until CheckNotSoleReplica succeeds.
func (r *Replica) AwaitNotSoleReplica(ctx context.Context) error {
	return poll(ctx, r.CheckNotSoleReplica)
}

func (s *Store) isSoleReplica() bool {
	for _, c := range s.Format.StreamConfigs(filepath.Join(s.Dir, dirTogether)) {
		if s.Node != "" && c.Metadata[MetaSoleReplica] == s.Node {
			return !exists(filepath.Join(s.Dir, dirAlone))
		}
	}
	return false
}

// shrink turns the sole replica into a store that stands alone.
func (s *Store) shrink() error {
	if s.Copies != "" || !s.isSoleReplica() {
		return nil
	}
	return s.becomeSingle()
}

// becomeSingle converts a closed replica without copying its messages. All steps before the last can be repeated.
func (s *Store) becomeSingle() error {
	dir := filepath.Join(s.Dir, dirTogether)
	if err := s.Format.MakeStandalone(dir); err != nil {
		return fmt.Errorf("cannot convert this replica into a single-replica store: %w", err)
	}
	if err := os.Rename(dir, filepath.Join(s.Dir, dirAlone)); err != nil {
		return err
	}
	return syncAll(s.Dir)
}
