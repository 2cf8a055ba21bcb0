package inbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/storebackup"
)

// A restore appends its messages before it deletes the old ones. Within the store's limits, that would
// push out messages that are only in the store, before their copies are written. So the limits are
// raised for the pause, and the metadata has those that return when it ends.
const (
	metaLimits = "pushfleet.limits"
	formLimits = "%d messages, %d bytes"
)

// errNoRoom means that the server cannot reserve the disk space for a restore.
var errNoRoom = errors.New("the store cannot hold both its current messages and the restored messages")

// storedSizeMax is an upper bound for the bytes that the copy of a message takes in the store.
func storedSizeMax(m *storebackup.Record) int64 {
	return int64(3*len(m.Name) + len(m.Data) + 2*recordOverhead)
}

// resetLimits undoes makeRoom in a stream's configuration. It leaves the metadata as it is.
func resetLimits(c *jetstream.StreamConfig) {
	var messages, bytes int64
	if _, err := fmt.Sscanf(c.Metadata[metaLimits], formLimits, &messages, &bytes); err == nil {
		c.MaxMsgsPerSubject, c.MaxBytes = messages, bytes
	}
}

// makeRoom raises the limits so far that this attempt's writes delete nothing.
func (r *restore) makeRoom(ctx context.Context) error {
	if r.result.Kept == 0 {
		return nil
	}
	info, err := r.b.leaderInfo(ctx, streamMessages)
	if err != nil {
		return err
	}
	need := int64(info.State.Bytes) + r.backupBytes + r.keptBytes + 4*recordOverhead // with two blanks
	raise := func(bytes int64) error {
		return r.b.reconfigure(ctx, func(c *jetstream.StreamConfig) {
			if c.Metadata[metaLimits] == "" {
				c.Metadata[metaLimits] = fmt.Sprintf(formLimits, c.MaxMsgsPerSubject, c.MaxBytes)
			}
			c.MaxMsgsPerSubject += int64(len(r.ids)) + int64(r.result.Kept)
			c.MaxBytes = max(c.MaxBytes, bytes)
		})
	}
	normal := info.Config
	resetLimits(&normal)
	if smallest, _ := r.b.capacity(ctx); smallest == 0 || need <= info.Config.MaxBytes || need+sideBytes(normal.MaxBytes) <= smallest {
		if err := raise(need); !lacksSpace(err) {
			return err
		}
	}
	if len(r.ids) == 0 && r.wasPaused { // pushctl store resume must always be able to end the pause
		r.b.Log.Warn("inbox: the disk is too small for the temporary copy of the messages that a restore needs; the oldest messages may be lost", "bytes", need)
		return raise(0)
	}
	return fmt.Errorf("%w (up to %d MiB are needed): free disk space and restart the store nodes, or restore into an empty store", errNoRoom, need>>20+1)
}

// refuse ends a restore that does not fit. It returns a BackupError if the store is as it was.
func (r *restore) refuse(ctx context.Context, why error) error {
	if r.wasPaused || r.start != 0 {
		return why
	}
	if err := r.b.unpause(ctx, nil); err != nil {
		return errors.Join(why, err)
	}
	return BackupError{why}
}
