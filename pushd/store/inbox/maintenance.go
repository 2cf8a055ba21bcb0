package inbox

import (
	"cmp"
	"context"
	"maps"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
)

// A paused stream of messages listens to other subjects than nodes write to, so JetStream itself
// refuses their writes. Nodes see the reason in the metadata, and close the store until it is gone.
const (
	metaPaused    = "pushfleet.paused"
	subjectPaused = "push.p."
)

// pausedTransform gives the messages of a restore their ordinary subjects. The stream keeps it for good: each replica
// transforms a subject when it applies the raft log, which it does again after a crash.
func pausedTransform() *jetstream.SubjectTransformConfig {
	return &jetstream.SubjectTransformConfig{Source: subjectPaused + "*.>", Destination: "push.>"}
}

// pauseSpread is how long nodes take to see a pause, after which they write no acknowledgements.
const pauseSpread = lookEvery + floorEvery

// The reasons for a pause.
const (
	PausedForRestore = "restore"
	PausedForShrink  = "shrink"
)

// PausedError is why a paused store cannot be used.
type PausedError struct{ Reason string }

func (e *PausedError) Error() string {
	if e.Reason == PausedForShrink {
		return "the store is paused to shrink to one replica: restart the chosen node with --inbox 1, or cancel with pushctl store resume"
	}
	return "the store is paused for a restore: if none is running, run pushctl store restore again, or pushctl store resume"
}

// pauseOf returns a *PausedError if the stream of messages is paused, or nil.
func pauseOf(info *jetstream.StreamInfo) error {
	if reason := info.Config.Metadata[metaPaused]; reason != "" {
		return &PausedError{reason}
	}
	return nil
}

// checkPause keeps a node from opening a paused store. It ends the pause of a finished shrink, and
// the store then opens at the next attempt.
func (b *Inbox) checkPause(ctx context.Context, info *jetstream.StreamInfo) error {
	err := pauseOf(info)
	if err != nil {
		b.restores.paused.Store(true)
	}
	if info.Config.Metadata[metaPaused] == PausedForShrink && info.Config.Replicas == 1 {
		return cmp.Or(b.unpause(ctx, nil), errOpening)
	}
	return err
}

// pause stops the writes of all nodes. The stream then takes only messages whose subjects begin
// with subjectPaused and key instead of "push.", so a later pause also stops an earlier restore.
func (b *Inbox) pause(ctx context.Context, reason, key string) error {
	return b.reconfigure(ctx, func(c *jetstream.StreamConfig) {
		c.Subjects = []string{subjectPaused + key + ".>"}
		c.SubjectTransform = pausedTransform()
		c.Metadata[metaPaused] = reason
	})
}

// unpause ends a pause, and adds entries to the metadata in the same step.
func (b *Inbox) unpause(ctx context.Context, metadata map[string]string) error {
	return b.reconfigure(ctx, func(c *jetstream.StreamConfig) {
		c.Subjects = b.messagesConfig(retention{}).Subjects
		resetLimits(c)
		delete(c.Metadata, metaLimits)
		delete(c.Metadata, metaCancelling)
		delete(c.Metadata, metaPaused)
		delete(c.Metadata, engine.MetaSoleReplica)
		maps.Copy(c.Metadata, metadata)
	})
}

func (b *Inbox) reconfigure(ctx context.Context, change func(*jetstream.StreamConfig)) error {
	info, err := b.leaderInfo(ctx, streamMessages)
	if err != nil {
		return err
	}
	c := info.Config
	c.Metadata = withEntry(c.Metadata, metaPaused, c.Metadata[metaPaused]) // a copy that is not nil
	change(&c)
	return b.retry(ctx, func(ctx context.Context) error {
		_, err := b.js.UpdateStream(ctx, c)
		return err
	})
}

// Paused returns the reason for which the store is paused, or "".
func (b *Inbox) Paused(ctx context.Context) (string, error) {
	info, err := b.leaderInfo(ctx, streamMessages)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[metaPaused], nil
}
