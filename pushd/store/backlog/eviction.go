package backlog

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const evictionSample = 16 // messages for each poll

// evictions finds users whose backlog is over inbox.messages_max. limitCount sees them only when they return.
type evictions struct{ last, deleted uint64 }

// sample looks at the recipients of the newest messages, if the store has deleted any messages since the last call.
func (e *evictions) sample(ctx context.Context, r *Reader, info *jetstream.StreamInfo) {
	before := *e
	*e = evictions{info.State.LastSeq, info.State.LastSeq - info.State.Msgs}
	if e.deleted <= before.deleted || e.last <= before.last {
		return
	}
	var users, subjects []string
	after := e.last - min(e.last-before.last, evictionSample)
	_, err := r.client.GetRange(ctx, ">", after, evictionSample, rangeBytes, func(d streams.Direct) {
		if m := d.Message(); !m.Group {
			users, subjects = append(users, string(m.To)), append(subjects, d.Subject)
		}
	})
	if err != nil {
		return // the next poll takes another sample
	}
	cursors, err := r.cursors.Load(ctx, users...)
	if err != nil {
		return
	}
	limit := provision.CountLimitOf(info).Current
	for i, user := range users {
		further, err := r.client.GetRange(ctx, subjects[i], cursors[user].Seq, 1, rangeBytes, func(streams.Direct) {})
		if err != nil {
			return
		}
		if int64(further) >= limit {
			r.config.Evicted(user)
		}
	}
}
