package inbox

import (
	"context"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Read implements store.Reader.
func (b *Inbox) Read(a store.Ask) bool { return b.Feed.WhenSubscribed(a, b.Backlog.Read) }

// Ack implements store.Reader.
func (b *Inbox) Ack(user string, seq uint64) { b.Acks.Ack(user, seq) }

// Admit implements store.Reader.
func (b *Inbox) Admit(a store.Admission) bool { return b.Admissions.Admit(a) }

// TicketKeys implements store.Reader.
func (b *Inbox) TicketKeys() []string { return streams.TicketKeys(b.Log.Info()) }

// Paused implements store.Reader.
func (b *Inbox) Paused() bool { return b.Log.Paused() }

// Last implements store.Reader.
func (b *Inbox) Last() uint64 { return b.Log.Last() }

// Began implements store.Reader.
func (b *Inbox) Began() uint64 { return b.Log.Began() }

// Follows implements store.Reader.
func (b *Inbox) Follows(user string) []string { return b.Feed.Follows(user) }

// FollowsKnown implements store.Reader.
func (b *Inbox) FollowsKnown(user string) bool { return b.Feed.FollowsKnown(user) }

// Write implements store.Writer.
func (b *Inbox) Write(w *store.Write) bool { return b.Writer.Write(w) }

// Follow implements store.Writer.
func (b *Inbox) Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error) {
	return b.Feed.Follow(ctx, user, groups, in)
}

// Following implements store.Writer. It asks the leader, because the node's own table can lack the newest change.
func (b *Inbox) Following(ctx context.Context, user string) ([]string, error) {
	if b.Client.Replicas > 1 {
		if _, err := b.Client.ConfirmedEnd(ctx, streams.Follows); err != nil {
			return nil, err
		}
	}
	record, _, err := b.Client.FollowsOf(ctx, user)
	return record.Groups, err
}
