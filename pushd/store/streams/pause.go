package streams

import (
	"context"
	"fmt"
	"maps"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// A paused stream of messages listens to other subjects than nodes write to, so JetStream itself
// refuses their writes. Nodes see the reason in the metadata, and close the store until it is gone.
const (
	MetaPaused   = "pushfleet.paused"
	PausedPrefix = "push.p."
)

// PausedTransform gives the messages of a restore their ordinary subjects. The stream keeps it for good: each replica
// transforms a subject when it applies the raft log, which it does again after a crash.
func PausedTransform() *jetstream.SubjectTransformConfig {
	return &jetstream.SubjectTransformConfig{Source: PausedPrefix + "*.>", Destination: "push.>"}
}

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

// PauseOf returns a *PausedError if the stream of messages is paused, or nil.
func PauseOf(info *jetstream.StreamInfo) error {
	if reason := info.Config.Metadata[MetaPaused]; reason != "" {
		return &PausedError{reason}
	}
	return nil
}

// Pause stops the writes of all nodes. The stream then takes only messages whose subjects begin
// with PausedPrefix and key instead of "push.", so a later pause also stops an earlier restore.
func (c *Client) Pause(ctx context.Context, reason, key string) error {
	return c.Reconfigure(ctx, func(config *jetstream.StreamConfig) {
		config.Subjects = []string{PausedPrefix + key + ".>"}
		config.SubjectTransform = PausedTransform()
		config.Metadata[MetaPaused] = reason
	})
}

// Unpause ends a pause, and adds entries to the metadata in the same step.
func (c *Client) Unpause(ctx context.Context, metadata map[string]string) error {
	return c.Reconfigure(ctx, func(config *jetstream.StreamConfig) {
		config.Subjects = MessageSubjects()
		ResetLimits(config)
		delete(config.Metadata, MetaLimits)
		delete(config.Metadata, MetaCancelling)
		delete(config.Metadata, MetaPaused)
		delete(config.Metadata, engine.MetaSoleReplica)
		maps.Copy(config.Metadata, metadata)
	})
}

// Reconfigure changes the configuration of the message stream. change may write to the metadata.
func (c *Client) Reconfigure(ctx context.Context, change func(*jetstream.StreamConfig)) error {
	info, err := c.LeaderInfo(ctx, Messages)
	if err != nil {
		return err
	}
	config := info.Config
	config.Metadata = WithEntry(config.Metadata, MetaPaused, config.Metadata[MetaPaused]) // a copy that is not nil
	change(&config)
	return c.Retry(ctx, func(ctx context.Context) error {
		_, err := c.JS.UpdateStream(ctx, config)
		return err
	})
}

// MetaCancelling names the chosen node of a cancelled shrink, until the pause ends.
const MetaCancelling = "pushfleet.cancelling"

// A restore appends its messages before it deletes the old ones. Within the store's limits, that would
// push out messages that are only in the store, before their copies are written. So the limits are
// raised for the pause, and the metadata has those that return when it ends.
const (
	MetaLimits   = "pushfleet.limits"
	LimitsFormat = "%d messages, %d bytes"
)

// ResetLimits puts the limits from before a restore back into a configuration. It leaves the metadata as it is.
func ResetLimits(config *jetstream.StreamConfig) {
	var messages, bytes int64
	if _, err := fmt.Sscanf(config.Metadata[MetaLimits], LimitsFormat, &messages, &bytes); err == nil {
		config.MaxMsgsPerSubject, config.MaxBytes = messages, bytes
	}
}

// WithEntry returns a copy of metadata with one entry set.
func WithEntry(metadata map[string]string, key, value string) map[string]string {
	out := make(map[string]string, len(metadata)+1)
	maps.Copy(out, metadata)
	out[key] = value
	return out
}
