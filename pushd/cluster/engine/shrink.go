package engine

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/internal/durable"
)

// MetaSoleReplica is the key of stream metadata that names the node whose replica is complete and
// may become the only copy. No replica may do that otherwise, because it could lack messages.
const MetaSoleReplica = "pushfleet.sole"

// HasReplica reports whether the embedded server is one of a cluster that keeps streams.
func (e *Engine) HasReplica() bool { return e.streamsRoot() != "" && e.cfg.Store.Copies != "" }

// AwaitReplica waits until this node's disk has the streams up to the positions.
func (e *Engine) AwaitReplica(ctx context.Context, positions map[string]uint64) error {
	dir := e.streamsRoot()
	for stream := range positions {
		if !exists(filepath.Join(streamsDir(dir), stream)) {
			return fmt.Errorf("this node has no replica of %s", stream)
		}
	}
	if err := errors.Join(e.Damage(), poll(ctx, func() error { return e.hasApplied(positions) })); err != nil {
		return err
	}
	if _, err := e.compactLogs(ctx, positions); err != nil { // which writes the blocks
		return err
	}
	return syncAll(dir)
}

// AwaitSoleReplica waits until this node's disk has MetaSoleReplica with the node's name.
func (e *Engine) AwaitSoleReplica(ctx context.Context) error {
	err := poll(ctx, func() error {
		if !e.cfg.Store.isSoleReplica() {
			return errors.New("the replica has not yet been marked as the only remaining replica")
		}
		return nil
	})
	return errors.Join(err, syncAll(e.streamsRoot()))
}

// CheckNotSoleReplica returns nil if this node runs as one of three replicas, and could not become the
// only copy even after a power failure.
func (e *Engine) CheckNotSoleReplica() error {
	if !e.HasReplica() || e.cfg.Store.isSoleReplica() {
		return errors.New("this node is not confirmed as one of three replicas; its replica could still become the store's only replica")
	}
	return syncAll(e.streamsRoot())
}

// AwaitNotSoleReplica waits until CheckNotSoleReplica succeeds.
func (e *Engine) AwaitNotSoleReplica(ctx context.Context) error {
	return poll(ctx, e.CheckNotSoleReplica)
}

func (s *Store) isSoleReplica() bool {
	dir := streamsDir(filepath.Join(s.Dir, dirTogether))
	streams, _ := os.ReadDir(dir)
	for _, stream := range streams {
		var c struct{ Metadata map[string]string }
		text, _ := os.ReadFile(filepath.Join(dir, stream.Name(), server.JetStreamMetaFile))
		if json.Unmarshal(text, &c) == nil && s.Node != "" && c.Metadata[MetaSoleReplica] == s.Node {
			return !exists(filepath.Join(s.Dir, dirAlone))
		}
	}
	return false
}

// shrink turns the sole replica into a store that stands alone, without copying its messages. All
// steps before the last can be repeated.
func (s *Store) shrink() error {
	if s.Copies != "" || !s.isSoleReplica() {
		return nil
	}
	dir := filepath.Join(s.Dir, dirTogether)
	streams, err := os.ReadDir(streamsDir(dir))
	for _, stream := range streams {
		err = errors.Join(err, setOneReplica(filepath.Join(streamsDir(dir), stream.Name())))
	}
	if err != nil {
		return fmt.Errorf("cannot convert this replica into a single-replica store: %w", err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "jetstream", "$SYS")); err != nil { // the raft state
		return err
	}
	if err := os.Rename(dir, filepath.Join(s.Dir, dirAlone)); err != nil {
		return err
	}
	return syncAll(s.Dir)
}

// setOneReplica changes the configuration in a stream's directory, and removes its consumers.
func setOneReplica(dir string) error {
	var config map[string]json.RawMessage
	text, err := os.ReadFile(filepath.Join(dir, server.JetStreamMetaFile))
	if err = errors.Join(err, json.Unmarshal(text, &config)); err != nil {
		return err
	}
	config["num_replicas"] = json.RawMessage("1")
	text, _ = json.Marshal(config) // it was JSON before
	key := sha256.Sum256([]byte(filepath.Base(dir)))
	h, _ := highwayhash.New64(key[:]) // fails only for a key of another size
	h.Write(text)
	return errors.Join(durable.WriteFile(filepath.Join(dir, server.JetStreamMetaFile), text, 0o600),
		durable.WriteFile(filepath.Join(dir, server.JetStreamMetaFileSum), hex.AppendEncode(nil, h.Sum(nil)), 0o600),
		os.RemoveAll(filepath.Join(dir, "obs")))
}
