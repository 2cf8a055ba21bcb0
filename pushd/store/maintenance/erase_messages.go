package maintenance

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

const (
	// Limits of one query for the positions of a user's messages. A node of release 0.6.0 also sends their data.
	positionsMax   = 4096
	positionsBytes = 512 << 10
	// countAttempts allows for messages that arrive between two counts.
	countAttempts = 5
)

// eraseMessages logs that an erasure has begun, and deletes the messages that a subject has in a log with this state.
// It returns their number without the surplus.
//
// A purge is the last resort. If the subject has any message, even a new one, it stops all writes while the server
// searches every block since the subject's first message.
func (op *Operator) eraseMessages(ctx context.Context, info *jetstream.StreamInfo, userHash []byte, subject string) (uint64, error) {
	limit, end := provision.CountLimitOf(info), info.State.LastSeq
	count, err := op.countMessages(ctx, subject)
	if err != nil {
		return 0, err
	}
	count = min(count, uint64(limit.Current))
	positions, complete := op.positionsOf(ctx, subject, end)
	if complete {
		count = min(count, uint64(len(limit.DeliveryRule().Kept(positions))))
	}
	if _, err := op.logErasure(ctx, &erasure{User: userHash, Begun: end}); err != nil {
		return 0, err
	}
	if op.deletePositions(ctx, info, positions) && op.hasOnlyAfter(ctx, subject, end) {
		return count, nil
	}
	return count, op.client.Purge(ctx, streams.Messages, subject, end)
}

func (op *Operator) countMessages(ctx context.Context, subject string) (n uint64, err error) {
	err = op.client.Retry(ctx, func(ctx context.Context) error {
		counts, err := op.client.CountMessages(ctx, subject)
		n = counts[0]
		return err
	})
	return n, err
}

// positionsOf lists a subject's messages up to a position: from the read copy, and from the log what follows the copy.
func (op *Operator) positionsOf(ctx context.Context, subject string, end uint64) (positions []uint64, complete bool) {
	var after uint64
	add := func(seq uint64) {
		after = seq
		if seq <= end {
			positions = append(positions, seq)
		}
	}
	for {
		result := op.config.Copy.Read(ctx, readcopy.Query{Subject: subject, After: after, Count: positionsMax, Bytes: positionsBytes, Kind: readcopy.Erasable})[0]
		if result.Upto == 0 {
			return nil, false
		}
		for _, m := range result.Messages {
			add(m.Seq)
		}
		if result.Left == 0 {
			after = result.Upto
			break
		}
	}
	if len(positions) > 0 {
		last := positions[len(positions)-1]
		if common, err := op.config.CommonHistory(ctx, last); err != nil || common < last { // other messages may have these positions
			return nil, false
		}
	}
	for after < end { // a replica could lack the newest messages
		_, next, err := op.client.GetFromLeader(ctx, streams.Messages, streams.NextOf(subject, after))
		if err != nil || next == 0 {
			return positions, err == nil
		}
		add(next)
	}
	return positions, true
}

// deletePositions reports whether there were messages, and all their deletions were answered.
func (op *Operator) deletePositions(ctx context.Context, info *jetstream.StreamInfo, positions []uint64) bool {
	if len(positions) == 0 {
		return false
	}
	messages := make(surplus.List, len(positions))
	for i, seq := range positions {
		messages[i].Seq = seq
	}
	var err error
	for err == nil && len(messages) > 0 {
		messages, err = op.client.DeleteSome(ctx, &info.State, messages, streams.BlockInterval)
	}
	return len(messages) == 0
}

// hasOnlyAfter reports whether the messages after a position are known to be all that a subject has.
func (op *Operator) hasOnlyAfter(ctx context.Context, subject string, position uint64) bool {
	for range countAttempts {
		var read uint64
		left, err := op.client.GetRange(ctx, subject, position, 1, 1, func(streams.Direct) { read++ })
		if err != nil {
			return false
		}
		all, err := op.countMessages(ctx, subject)
		if err == nil && all == read+left {
			return true
		}
	}
	return false
}
