package shards

import (
	"context"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// FlushAcks is acks.Table.FlushAcks for all shards at once.
func (s *Store) FlushAcks(ctx context.Context) {
	var all sync.WaitGroup
	for _, shard := range s.Layout().shards {
		all.Go(func() { shard.FlushAcks(ctx) })
	}
	all.Wait()
}

// handOverAcks sends a successor the pending acknowledgements, so that it sends their webhooks.
func (s *Store) handOverAcks(l *handover.Link) error {
	for _, shard := range s.Layout().shards {
		for user, seq := range shard.PendingAcks() {
			e := handover.Encode(&ackRecord{user: user, position: seq})
			if err := l.Put(handover.KindInbox, e); err != nil {
				return err
			}
		}
	}
	return nil
}
