package backlog

import (
	"context"
	"maps"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// A digest does not outlast its process, and cannot tell very many users apart (deleted.go). Shortly before a user's
// newest message expires, the user's cursor therefore records that no other message has followed it.

// idleBatch is the number of messages that are checked together.
const idleBatch = 256

// markIdle checks the messages that will soon expire. It stops at an error of the store, and the next call continues.
func (r *Reader) markIdle(ctx context.Context, e *expiry, info *jetstream.StreamInfo) {
	due := info.TimeStamp.Add(expiringSoon - info.Config.MaxAge).UnixNano()
	if len(e.next) == 0 || e.next[0].storedAt > due {
		return
	}
	from := max(e.checked+1, r.log.Lost().Before) // an earlier message may be the newest only because of damage
	newest := map[string]uint64{}
	for _, m := range e.next {
		if m.user != "" && m.seq >= from {
			newest[m.user] = m.seq
		}
	}
	var candidates []expiring
	for _, m := range e.next {
		if m.storedAt <= due && newest[m.user] == m.seq {
			candidates = append(candidates, m)
		}
	}
	for batch := range slices.Chunk(candidates, idleBatch) {
		if !r.log.LeaderHas(ctx, info.State.LastSeq) || r.markIdleUsers(ctx, batch, info.State.LastSeq) != nil {
			return
		}
		e.checked = batch[len(batch)-1].seq
	}
}

// markIdleUsers marks the receivers of messages that are acknowledged, and still their newest.
func (r *Reader) markIdleUsers(ctx context.Context, messages []expiring, upto uint64) error {
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	seqOf := map[string]uint64{}
	for _, m := range messages {
		seqOf[m.user] = m.seq
	}
	later := make([]readcopy.Query, len(messages))
	for i, m := range messages {
		later[i] = readcopy.Query{Subject: streams.MessageSubject(false, []byte(m.user)), After: m.seq}
	}
	for i, result := range r.config.Copy.Read(ctx, later...) {
		if result.Left > 0 { // the leader would load the block of the user's newest message
			delete(seqOf, messages[i].user)
		}
	}
	cursors, err := r.cursors.Load(ctx, slices.Collect(maps.Keys(seqOf))...)
	if err != nil {
		return err
	}
	var users []string
	var queries [][]byte
	for user, c := range cursors {
		if c.Seq >= seqOf[user] && c.Seq <= seqOf[user]+cursorLagMax { // a later cursor belongs to an active user
			users = append(users, user)
			queries = append(queries, streams.NewestOf(streams.MessageSubject(false, []byte(user))))
		}
	}
	newest := map[string]uint64{}
	err = r.client.GetManyFromLeader(ctx, streams.Messages, queries, func(i int, _ []byte, seq uint64) {
		if seq == seqOf[users[i]] {
			newest[users[i]] = seq
		}
	})
	if err != nil {
		return err
	}
	return r.cursors.MarkIdle(ctx, newest, upto)
}
