package readcopy

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// expired returns the messages in the segments up to a position that the cleaner deletes for their age. After an
// error, it returns only some of them.
func (c *Copy) expired(ctx context.Context, info *jetstream.StreamInfo, identity, upto uint64) surplus.List {
	limit := provision.CountLimitOf(info)
	if !limit.MayCleanExpired(info) {
		return nil
	}
	var found surplus.Expired
	var buffer []byte
	_ = c.eachSegment(ctx, identity, upto, func(s *segment) error {
		file, err := s.readAll(&buffer)
		if err != nil {
			return err
		}
		return s.eachBlock(file, func(b *block) error {
			cutoff := limit.Cutoff(b.subject, info.TimeStamp)
			for _, e := range b.entries {
				m, err := b.message(e)
				if err != nil || m.Time > cutoff {
					return err
				}
				if !c.config.Deletions.Hides(&m) {
					found.Add(b.subject, surplus.Message{Seq: e.seq, Size: e.size})
				}
			}
			return nil
		})
	})
	return found.Result()
}
