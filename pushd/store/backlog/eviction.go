package backlog

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const evictionSample = 16 // messages for each poll

// evictions finds users whose backlog is over inbox.messages_max. limitCount sees them only when they return.
type evictions struct{ last uint64 }

// sample looks at the recipients of the newest messages since the last call. After an error, the next poll takes
// another sample.
func (e *evictions) sample(ctx context.Context, r *Reader, info *jetstream.StreamInfo) {
	var queries [][]byte
	for seq := info.State.LastSeq; seq > e.last && seq >= info.State.FirstSeq && len(queries) < evictionSample; seq-- {
		queries = append(queries, streams.At(seq))
	}
	e.last = info.State.LastSeq
	var users []string
	err := r.client.GetMany(ctx, streams.Messages, queries, func(_ int, d streams.Direct) {
		if m := d.Message(); !m.Group {
			users = append(users, string(m.To))
		}
	})
	if err != nil || len(users) == 0 {
		return
	}
	limit := provision.CountLimitOf(info)
	kept, err := r.keptOf(ctx, users, limit.Rule())
	if err != nil {
		return
	}
	users = slices.DeleteFunc(users, func(user string) bool { return kept[user].count <= limit.Current })
	cursors, err := r.cursors.Load(ctx, users...)
	if err != nil {
		return
	}
	for _, user := range users {
		if cursors[user].Seq < kept[user].oldest {
			r.config.Evicted(user)
		}
	}
}
