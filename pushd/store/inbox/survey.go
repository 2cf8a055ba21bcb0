package inbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Survey tells what waits for users, and the n who have most. It reads the heads of all
// messages: a second for some hundred thousand.
func (b *Inbox) Survey(ctx context.Context, n int) (*pushdapi.Inboxes, error) {
	b.surveying.Lock() // one at a time, since it is work for the store
	defer b.surveying.Unlock()
	acked := map[string]floor{}
	err := b.all(ctx, streamFloors, subjectFloor+"*", false, func(name string, m jetstream.Msg, _ *jetstream.MsgMetadata) {
		var at floor
		if json.Unmarshal(m.Data(), &at) == nil {
			acked[name] = at
		}
	})
	rows := map[string]*pushdapi.InboxRow{}
	if err == nil {
		err = b.all(ctx, streamMessages, subjectUser+"*", true, func(name string, m jetstream.Msg, at *jetstream.MsgMetadata) {
			if at.Sequence.Stream <= acked[name].Seq {
				return
			}
			r := rows[name]
			if r == nil {
				r = &pushdapi.InboxRow{Oldest: at.Timestamp, Tries: acked[name].Tries, Parked: acked[name].Parked}
				rows[name] = r
			}
			size, _ := strconv.ParseInt(m.Headers().Get("Nats-Msg-Size"), 10, 64)
			r.Waiting++
			r.Bytes += size
		})
	}
	if err != nil {
		return nil, errors.Join(store.ErrUnavailable, err)
	}
	for name, at := range acked {
		if at.Parked > 0 && rows[name] == nil {
			rows[name] = &pushdapi.InboxRow{Parked: at.Parked}
		}
	}
	all := &pushdapi.Inboxes{Top: make([]pushdapi.InboxRow, 0, len(rows))}
	for token, r := range rows {
		name, ok := readName(nil, token)
		if !ok || store.IsGroupsOf(string(name)) || !b.belongs(string(name)) {
			continue
		}
		r.User = string(name)
		all.Users++
		all.Waiting += r.Waiting
		all.Bytes += r.Bytes
		all.Parked += r.Parked
		all.Top = append(all.Top, *r)
	}
	slices.SortFunc(all.Top, func(a, b pushdapi.InboxRow) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(b.Parked, a.Parked), cmp.Compare(a.User, b.User))
	})
	all.Top = slices.Clone(all.Top[:min(n, len(all.Top))])
	return all, nil
}

// all reads a stream as it is now. Names are as they stand in subjects.
func (b *Inbox) all(ctx context.Context, stream, subjects string, heads bool, each func(name string, m jetstream.Msg, at *jetstream.MsgMetadata)) error {
	cons, err := b.js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{FilterSubject: subjects, HeadersOnly: heads,
		AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Minute})
	if err != nil {
		return err
	}
	defer b.deleteConsumer(stream, cons.CachedInfo().Name) // a stream has room for 1,000
	var read uint64
	for left := cons.CachedInfo().NumPending; left > 0; {
		batch, err := cons.Fetch(int(min(left, aheadMessages)), jetstream.FetchMaxWait(readMax))
		if err != nil {
			return err
		}
		before := read
		for m := range batch.Messages() {
			at, err := m.Metadata()
			if read++; err != nil || at.Sequence.Consumer != read {
				return errAnswerLost
			}
			each(m.Subject()[strings.LastIndexByte(m.Subject(), '.')+1:], m, at)
			left = at.NumPending
		}
		if err := cmp.Or(batch.Error(), ctx.Err()); err != nil {
			return err
		}
		if read == before { // the pending messages were deleted, or the store is gone
			info, err := cons.Info(ctx)
			if err != nil || info.Delivered.Consumer != read {
				return cmp.Or(err, errAnswerLost)
			}
			left = info.NumPending
		}
	}
	return nil
}
