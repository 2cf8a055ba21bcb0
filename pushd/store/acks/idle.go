package acks

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// MarkIdle sets Cursor.IdleUpto for the users who have acknowledged their newest message. newest must have been read
// after the log reached upto. A cursor that changes meanwhile is left alone, which costs at most a needless gap.
func (t *Table) MarkIdle(ctx context.Context, newest map[string]uint64, upto uint64) error {
	stored, err := t.fromReplica(ctx, slices.Collect(maps.Keys(newest)))
	if err != nil || t.log.Paused() {
		return err
	}
	var swaps []streams.Swap
	for user, r := range stored {
		if r.Seq < newest[user] || max(r.Seq, r.IdleUpto) >= upto {
			continue
		}
		r.IdleUpto = upto
		data, _ := json.Marshal(r.Cursor) // only numbers
		swaps = append(swaps, streams.Swap{Subject: streams.AckSubject(user), Data: data, Revision: r.revision})
	}
	return t.client.SwapMany(ctx, swaps, func(int, error) {})
}
