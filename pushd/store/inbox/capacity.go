package inbox

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
)

// sideBytes is the sum of the size limits that sideConfigs gives a store of the given size.
func sideBytes(bytes int64) int64 { return bytes/4 + bytes/8 }

// capacity is engine.Capacity for an embedded store with replicas, and 0 for any other store.
func (b *Inbox) capacity(ctx context.Context) (smallest int64, all bool) {
	if b.Replicas == 1 || b.Fleet != nil {
		return 0, false
	}
	return engine.Capacity(ctx, b.Conn)
}

// fitToReplicas halves the size of the store until every replica can hold it, but not below least.
// An existing store does not grow while the capacity of a replica is unknown.
func (b *Inbox) fitToReplicas(ctx context.Context, exists bool, bytes, least int64) (int64, error) {
	if b.Replicas == 1 || b.Fleet != nil || bytes <= least {
		return bytes, nil
	}
	if !exists { // a stream can only be created when all replicas run, so all of them can answer afterwards
		first := b.sideConfigs(retention{age: b.Knobs.Age.Get(), bytes: least})[0]
		if _, err := b.create(ctx, first); err != nil && !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
			return 0, err
		}
	}
	smallest, all := b.capacity(ctx)
	if exists && !all {
		b.Log.Warn("inbox: the store keeps its size limit until all replicas run and have been upgraded", "bytes", least, "bytes_max", bytes)
		return least, nil
	}
	for smallest > 0 && bytes > least && bytes+sideBytes(bytes) > smallest {
		bytes = max(bytes/2, least)
	}
	return bytes, nil
}
