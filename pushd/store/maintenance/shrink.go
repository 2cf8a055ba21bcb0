package maintenance

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Shrink pauses the store, and makes this node's replica the one that may become the only copy. The
// pause ends when the node is restarted with one replica, or with CancelShrink.
func (op *Operator) Shrink(ctx context.Context, replica *engine.Replica) error {
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return err
	}
	if sole := info.Config.Metadata[engine.MetaSoleReplica]; sole == op.config.Node {
		return replica.AwaitSoleReplica(ctx)
	} else if err := streams.PauseOf(info); err != nil {
		return err
	}
	err = op.client.Pause(ctx, streams.PausedForShrink, rand.Text())
	if err == nil {
		err = op.makeSole(ctx, replica)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), streams.StallMax)
		defer cancel()
		return errors.Join(err, op.CancelShrink(ctx, func(ctx context.Context, _ string) error { return replica.AwaitNotSoleReplica(ctx) }))
	}
	return nil
}

// AwaitComplete returns once this node's replica has all records that were confirmed before the call. If only one other
// replica runs, this one has also taken part in a later commit.
func (op *Operator) AwaitComplete(ctx context.Context, replica *engine.Replica) error {
	positions := map[string]uint64{}
	for _, stream := range []string{streams.Messages, streams.Acks, streams.Follows, streams.Jobs, streams.Erasures} {
		info, err := op.client.LeaderInfo(ctx, stream)
		if err == nil && info.Config.Name != "" {
			err = op.client.AwaitApplied(ctx, stream)
		}
		if err == nil {
			info, err = op.client.LeaderInfo(ctx, stream)
		}
		if err != nil {
			return err
		}
		if info.State.LastSeq > 0 {
			positions[stream] = info.State.LastSeq
		}
	}
	return replica.AwaitReplica(ctx, positions)
}

func (op *Operator) makeSole(ctx context.Context, replica *engine.Replica) error {
	streams.Sleep(ctx, pauseSpread)
	if err := op.AwaitComplete(ctx, replica); err != nil {
		return err
	}
	if err := op.client.Reconfigure(ctx, func(c *jetstream.StreamConfig) { c.Metadata[engine.MetaSoleReplica] = op.config.Node }); err != nil {
		return err
	}
	return replica.AwaitSoleReplica(ctx)
}

// CancelShrink ends the pause that Shrink began. It leaves the pause of a restore as it is. The store takes no
// message before confirm has established that the chosen node can no longer become the only copy.
func (op *Operator) CancelShrink(ctx context.Context, confirm func(ctx context.Context, node string) error) error {
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil || info.Config.Metadata[streams.MetaPaused] == streams.PausedForRestore {
		return err
	}
	if chosen := cmp.Or(info.Config.Metadata[engine.MetaSoleReplica], info.Config.Metadata[streams.MetaCancelling]); chosen != "" {
		err = op.client.Reconfigure(ctx, func(c *jetstream.StreamConfig) {
			delete(c.Metadata, engine.MetaSoleReplica)
			c.Metadata[streams.MetaCancelling] = chosen
		})
		if err == nil {
			err = confirm(ctx, chosen)
		}
		if err != nil {
			return err
		}
	}
	return op.client.Unpause(ctx, nil)
}
