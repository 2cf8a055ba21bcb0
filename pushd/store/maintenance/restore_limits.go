package maintenance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// errNoSpace means that the server cannot reserve the disk space for a restore.
var errNoSpace = errors.New("the store cannot hold both its current messages and the restored messages")

// storedSizeMax is an upper bound for the bytes that the copy of a message takes in the store.
func storedSizeMax(m *storebackup.Record) int64 {
	return int64(3*len(m.Name) + len(m.Data) + 2*recordOverhead)
}

// raiseLimits raises the limits so far that this attempt's writes delete nothing.
func (r *restore) raiseLimits(ctx context.Context) error {
	if r.result.Kept == 0 {
		return nil
	}
	info, err := r.op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return err
	}
	need := int64(info.State.Bytes) + r.backupBytes + r.keptBytes + 4*recordOverhead // with two blanks
	raise := func(bytes int64) error {
		return r.op.client.Reconfigure(ctx, func(c *jetstream.StreamConfig) {
			if c.Metadata[streams.MetaLimits] == "" {
				c.Metadata[streams.MetaLimits] = fmt.Sprintf(streams.LimitsFormat, c.MaxMsgsPerSubject, c.MaxBytes)
			}
			c.MaxMsgsPerSubject += int64(len(r.ids)) + int64(r.result.Kept)
			c.MaxBytes = max(c.MaxBytes, bytes)
		})
	}
	normal := info.Config
	streams.ResetLimits(&normal)
	if smallest, _ := r.op.client.Capacity(ctx); smallest == 0 || need <= info.Config.MaxBytes || need+provision.SideBytes(normal.MaxBytes) <= smallest {
		if err := raise(need); !natsformat.LacksSpace(err) {
			return err
		}
	}
	if len(r.ids) == 0 && r.wasPaused { // pushctl store resume must always be able to end the pause
		r.op.client.Log.Warn("inbox: the disk is too small for the temporary copy of the messages that a restore needs; the oldest messages may be lost", "bytes", need)
		return raise(0)
	}
	return fmt.Errorf("%w (up to %d MiB are needed): free disk space and restart the store nodes, or restore into an empty store", errNoSpace, need>>20+1)
}

// refuse ends a restore that does not fit. It returns a BackupError if the store is as it was.
func (r *restore) refuse(ctx context.Context, why error) error {
	if r.wasPaused || r.start != 0 {
		return why
	}
	if err := r.op.client.Unpause(ctx, nil); err != nil {
		return errors.Join(why, err)
	}
	return BackupError{why}
}

// limitsWait is how long a restore waits for the store to get the limits in the node's knobs.
const limitsWait = 30 * time.Second

// awaitLimits returns the state of the message stream once it has the limits in the node's knobs. A restore often
// follows a change of these knobs at once, and the earlier limits would make it drop messages.
func (op *Operator) awaitLimits(ctx context.Context) (*jetstream.StreamInfo, error) {
	deadline := time.Now().Add(limitsWait)
	for {
		info, err := op.client.LeaderInfo(ctx, streams.Messages)
		if err != nil || streams.PauseOf(info) != nil || !op.config.Raising(info) {
			return info, err
		}
		if time.Now().After(deadline) {
			return nil, BackupError{errors.New("the store has not got its new limits yet: check pushctl store, and try again")}
		}
		streams.Sleep(ctx, streams.PollInterval/10)
	}
}
