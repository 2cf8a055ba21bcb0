package msglog

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// JetStream skips a damaged record without an error. Neither the record's receiver nor the time of the damage is
// known, so every client whose position is from before the discovery may have lost a message.

// LostBefore returns the position before which a client must get a gap because of damage, or 0.
func (l *Log) LostBefore() uint64 { return l.lostBefore.Load() }

// checkDamage acts on a loss that the store has newly recorded. It appends a blank, which gives the clients a
// position after the loss. No message is delivered meanwhile, so that all clients of this node are before the blank.
func (l *Log) checkDamage(ctx context.Context, info *jetstream.StreamInfo) {
	recorded := engine.LostBefore(info)
	if recorded == l.knownLoss {
		return
	}
	l.delivering.Lock()
	defer l.delivering.Unlock()
	before := recorded
	if recorded > 0 && (l.wasOpen || info.State.LastSeq < recorded) {
		ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
		defer cancel()
		blank, err := l.client.Append(ctx, streams.GroupPrefix+streams.Blank, nil)
		if err != nil {
			l.lostBefore.Store(max(recorded, l.LostBefore()))
			return // the next poll tries again
		}
		before = blank
	}
	l.knownLoss = recorded
	l.lostBefore.Store(before)
	if l.Last() < before {
		l.config.Damaged()
	}
}
