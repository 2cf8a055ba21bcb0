package msglog

import (
	"context"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/storeloss"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Losses is what a node has done about the losses that the stream records. It outlives a Log, because the clients
// stay connected while the store reopens. Only one Log at a time may use it.
type Losses struct {
	before  atomic.Uint64 // see Log.Lost
	known   uint64        // the recorded position on which before is based
	wasOpen bool
}

// Lost returns the latest loss to damage or to a replacement. Its position lies after every message that the node's
// clients had got when the node learned of the loss.
func (l *Log) Lost() storeloss.Loss {
	loss := engine.Losses(l.Info()).Lost()
	loss.Before = l.losses.before.Load()
	return loss
}

// checkLoss acts on a loss that the store has newly recorded. It appends a blank, which gives the clients a
// position after the loss. No message is delivered meanwhile, so that all clients of this node are before the blank.
func (l *Log) checkLoss(ctx context.Context, info *jetstream.StreamInfo) {
	recorded := engine.Losses(info).Lost().Before
	if recorded == l.losses.known {
		return
	}
	l.delivering.Lock()
	defer l.delivering.Unlock()
	before := recorded
	if recorded > 0 && (l.losses.wasOpen || info.State.LastSeq < recorded) {
		ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
		defer cancel()
		blank, err := l.client.Append(ctx, streams.GroupPrefix+streams.Blank, nil)
		if err != nil {
			l.losses.before.Store(max(recorded, l.losses.before.Load()))
			return // the next poll tries again
		}
		before = blank
	}
	l.losses.known = recorded
	l.losses.before.Store(before)
	if l.Last() < before {
		l.config.Damaged()
	}
}
