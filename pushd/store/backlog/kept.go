package backlog

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// kept describes a subject's messages without the surplus.
type kept struct {
	oldest uint64 // 0 if it is unknown, which implies that there are too few messages for a loss
	count  int64
}

// keptAfter lists the messages of a subject after a position to find where the surplus ends.
func (r *Reader) keptAfter(ctx context.Context, subject string, after uint64, rule surplus.Rule) (kept, error) {
	var positions []uint64
	err := r.list(ctx, subject, after, nil, func(m *store.Message) { positions = append(positions, m.Seq) })
	positions = rule.Kept(positions)
	if len(positions) == 0 {
		return kept{}, err
	}
	return kept{positions[0], int64(len(positions))}, err
}

// keptOf describes the messages of users. Without the read copy, it searches the log only for those who are at the limit.
func (r *Reader) keptOf(ctx context.Context, users []string, rule surplus.Rule) (map[string]kept, error) {
	users = slices.Compact(slices.Sorted(slices.Values(users)))
	queries := make([]readcopy.Query, len(users))
	for i, user := range users {
		queries[i] = readcopy.Query{Subject: streams.MessageSubject(false, []byte(user)), Count: 1, Bytes: 1, Kind: readcopy.Positions, Rule: rule}
	}
	all := make(map[string]kept, len(users))
	var unanswered, subjects []string
	polled := &r.log.Info().State
	for i, result := range r.config.Copy.Read(ctx, queries...) {
		switch {
		case result.Upto == 0 || result.Upto < polled.LastSeq:
			unanswered = append(unanswered, users[i])
			subjects = append(subjects, queries[i].Subject)
		case len(result.Messages) > 0:
			all[users[i]] = kept{result.Messages[0].Seq, int64(1 + result.Left)}
		}
	}
	counts, err := r.client.CountMessages(ctx, subjects...)
	for i := 0; i < len(counts) && err == nil; i++ {
		k, keep := kept{count: int64(counts[i])}, int64(rule.KeepAt(polled.FirstSeq))
		switch {
		case k.count > keep:
			k, err = r.keptAfter(ctx, subjects[i], 0, rule)
		case k.count == keep:
			_, k.oldest, err = r.client.GetFromLeader(ctx, streams.Messages, streams.NextOf(subjects[i], 0))
		}
		all[unanswered[i]] = k
	}
	if err == nil {
		err = r.recount(ctx, all, rule)
	}
	return all, err
}

// SurplusBefore returns, by user, the position before which the log's messages are beyond inbox.messages_max.
func (r *Reader) SurplusBefore(ctx context.Context, users []string) (map[string]uint64, error) {
	limit := provision.CountLimitOf(r.log.Info())
	if !limit.ByNodes {
		return nil, nil
	}
	all, err := r.keptOf(ctx, users, limit.DeliveryRule())
	before := make(map[string]uint64, len(all))
	for user, k := range all {
		before[user] = k.oldest
	}
	return before, err
}
