package inbox

import (
	"cmp"
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// sizesInterval is the time between two looks at the streams of acknowledgements and follows.
const sizesInterval = 30 * time.Second

// Sizes has the state of the streams that take a store node's memory.
type Sizes struct{ Messages, Acks, Follows jetstream.StreamState }

// Sizes returns recent values. Acks and Follows are zero on a node without a replica.
func (b *Inbox) Sizes() Sizes {
	sizes := *cmp.Or(b.sizes.Load(), &Sizes{})
	sizes.Messages = b.Log.Info().State
	return sizes
}

func (b *Inbox) watchSizes(ctx context.Context) {
	for streams.Sleep(ctx, sizesInterval); ctx.Err() == nil; streams.Sleep(ctx, sizesInterval) {
		acks, acksErr := b.Client.LeaderInfo(ctx, streams.Acks)
		follows, followsErr := b.Client.LeaderInfo(ctx, streams.Follows)
		if acksErr == nil && followsErr == nil {
			b.sizes.Store(&Sizes{Acks: acks.State, Follows: follows.State})
		}
	}
}
