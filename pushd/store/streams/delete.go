package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

const deletePrefix = "$JS.API.STREAM.MSG.DELETE."

// BlockBytes is the size of the blocks that the server loads to read or delete one message.
const BlockBytes = 8 << 20

// The server's refusals of a deletion.
const (
	codeSequenceNotFound jetstream.ErrorCode = 10043
	codeDeleteFailed     jetstream.ErrorCode = 10057 // for every failure, and also for a record that is already gone
)

func deletionOf(seq uint64) []byte { return fmt.Appendf(nil, `{"seq":%d,"no_erase":true}`, seq) }

// mayBeGone reports whether the refusal of a deletion can mean that the record does not exist.
func mayBeGone(err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && (refusal.ErrorCode == codeDeleteFailed || refusal.ErrorCode == codeSequenceNotFound)
}

// deletionsMax limits the deletions that a write may have to wait for.
const deletionsMax = 128

// BlockInterval is the usual time for the deletions in one block. Each replica keeps that block in memory for another
// second, so a faster pace fills its heap, and makes it collect garbage without a pause.
const BlockInterval = 50 * time.Millisecond

// DeleteSome deletes the first messages of a list, and returns the others. They lie within about one block of a stream
// with that state, because writes wait while the server loads a block. A message that is already gone is no error.
// Successive calls take at least perBlock for each block.
func (c *Client) DeleteSome(ctx context.Context, state *jetstream.StreamState, messages surplus.List, perBlock time.Duration) (rest surplus.List, err error) {
	began := time.Now()
	blockLen := max(1, BlockBytes*state.Msgs/max(1, state.Bytes))
	var positions []uint64
	for _, m := range messages {
		if len(positions) == deletionsMax || m.Seq > messages[0].Seq+blockLen {
			break
		}
		positions = append(positions, m.Seq)
	}
	if err := c.deleteTogether(ctx, Messages, positions); err != nil {
		return messages, err
	}
	rest = messages[len(positions):]
	if len(rest) > 0 {
		passed := min(blockLen, rest[0].Seq-messages[0].Seq)
		Sleep(ctx, perBlock*time.Duration(passed)/time.Duration(blockLen)-time.Since(began))
	}
	return rest, nil
}

// Delete deletes records of a stream other than Messages. A record that is already gone is no error.
func (c *Client) Delete(ctx context.Context, stream string, positions []uint64) error {
	for some := range slices.Chunk(positions, deletionsMax) {
		if err := c.deleteTogether(ctx, stream, some); err != nil {
			return err
		}
	}
	return nil
}

// deleteTogether avoids a sync for each deletion. Replicas need no help with that, because they sync only their Raft log.
func (c *Client) deleteTogether(ctx context.Context, stream string, positions []uint64) error {
	if c.Replicas == 1 && !c.External {
		soon, cancel := context.WithTimeout(ctx, UpdateTimeout)
		defer cancel()
		if engine.DeleteTogether(soon, c.Conn, stream, positions) == nil {
			return nil
		}
	}
	bodies := make([][]byte, len(positions))
	for i, seq := range positions {
		bodies[i] = deletionOf(seq)
	}
	var failed [][]byte // queries for the records whose deletion has failed
	var causes []error
	err := c.pipeline(ctx, deletionsMax, requestsTo(deletePrefix+stream, bodies), func(i int, m *nats.Msg) error {
		err := refusalOf(m)
		if mayBeGone(err) {
			failed, causes = append(failed, At(positions[i])), append(causes, err)
			return nil
		}
		return err
	})
	if err != nil || len(failed) == 0 {
		return err
	}
	var remains error
	err = c.GetManyFromLeader(ctx, stream, failed, func(i int, _ []byte, seq uint64) {
		if seq != 0 {
			remains = fmt.Errorf("delete record %d of %s: %w", seq, stream, causes[i])
		}
	})
	return cmp.Or(remains, err)
}
