package inbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
)

// metaCancelling names the chosen node of a cancelled shrink, until the pause ends.
const metaCancelling = "pushfleet.cancelling"

// Shrink pauses the store, and makes this node's replica the one that may become the only copy. The
// pause ends when the node is restarted with one replica, or with CancelShrink.
func (b *Inbox) Shrink(ctx context.Context, replica *engine.Engine) error {
	info, err := b.leaderInfo(ctx, streamMessages)
	if err != nil {
		return err
	}
	if sole := info.Config.Metadata[engine.MetaSoleReplica]; sole == b.Node {
		return replica.AwaitSoleReplica(ctx)
	} else if err := pauseOf(info); err != nil {
		return err
	}
	if err = b.pause(ctx, PausedForShrink, rand.Text()); err == nil {
		err = b.makeSole(ctx, replica)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stallMax)
		defer cancel()
		return errors.Join(err, b.CancelShrink(ctx, func(ctx context.Context, _ string) error { return replica.AwaitNotSoleReplica(ctx) }))
	}
	return nil
}

func (b *Inbox) makeSole(ctx context.Context, replica *engine.Engine) error {
	sleep(ctx, pauseSpread)
	positions := map[string]uint64{}
	for _, stream := range []string{streamMessages, streamFloors, streamFollows, streamJobs, streamErasures} {
		info, err := b.leaderInfo(ctx, stream)
		if err != nil {
			return err
		}
		if info.State.LastSeq > 0 {
			positions[stream] = info.State.LastSeq
		}
	}
	if err := replica.AwaitReplica(ctx, positions); err != nil {
		return err
	}
	if err := b.reconfigure(ctx, func(c *jetstream.StreamConfig) { c.Metadata[engine.MetaSoleReplica] = b.Node }); err != nil {
		return err
	}
	return replica.AwaitSoleReplica(ctx)
}

// CancelShrink ends the pause that Shrink began. It leaves the pause of a restore as it is. The store takes no
// message before confirm has established that the chosen node can no longer become the only copy.
func (b *Inbox) CancelShrink(ctx context.Context, confirm func(ctx context.Context, node string) error) error {
	info, err := b.leaderInfo(ctx, streamMessages)
	if err != nil || info.Config.Metadata[metaPaused] == PausedForRestore {
		return err
	}
	if chosen := cmp.Or(info.Config.Metadata[engine.MetaSoleReplica], info.Config.Metadata[metaCancelling]); chosen != "" {
		err = b.reconfigure(ctx, func(c *jetstream.StreamConfig) {
			delete(c.Metadata, engine.MetaSoleReplica)
			c.Metadata[metaCancelling] = chosen
		})
		if err == nil {
			err = confirm(ctx, chosen)
		}
		if err != nil {
			return err
		}
	}
	return b.unpause(ctx, nil)
}
