package inbox

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// stallMax is how long maintenance waits for a store that makes no progress. It covers an election.
const stallMax = time.Minute

const unlimited = math.MaxUint64

// scanned is one record of a stream.
type scanned struct {
	subject string
	header  nats.Header
	data    []byte
	seq     uint64
	time    time.Time
}

// retry repeats a request until the store answers it, for up to stallMax.
func (b *Inbox) retry(ctx context.Context, request func(context.Context) error) error {
	for end := time.Now().Add(stallMax); ; sleep(ctx, again/4) {
		soon, cancel := context.WithTimeout(ctx, adjustMax)
		err := request(soon)
		cancel()
		refusal, ok := errors.AsType[*jetstream.APIError](err)
		if err == nil || ok && refusal.Code < 500 || lacksSpace(err) || ctx.Err() != nil || b.Conn.IsClosed() || time.Now().After(end) {
			return err
		}
	}
}

// leaderInfo returns the state of a stream as its leader has it. A stream of jobs or erasures that does not
// exist yet is reported as empty.
func (b *Inbox) leaderInfo(ctx context.Context, stream string) (info *jetstream.StreamInfo, err error) {
	err = b.retry(ctx, func(ctx context.Context) error {
		s, err := b.js.Stream(ctx, stream)
		if err != nil {
			return err
		}
		if info = s.CachedInfo(); !hasLeader(info) {
			return errNoLeader
		}
		return nil
	})
	if (stream == streamJobs || stream == streamErasures) && errors.Is(err, jetstream.ErrStreamNotFound) {
		return &jetstream.StreamInfo{}, nil
	}
	return info, err
}

// scanAll reads a stream whose records replace each other. It reads on until it has caught up with
// the writers, because a record that is replaced during the scan moves to the end.
func (b *Inbox) scanAll(ctx context.Context, stream string, each func(*scanned) error) error {
	return b.scan(ctx, stream, 0, unlimited, each)
}

// scan calls each with the records of a stream after a position, in order. It ends at upto, or when
// it has caught up and has all that the leader had at the start.
func (b *Inbox) scan(ctx context.Context, stream string, after, upto uint64, each func(*scanned) error) error {
	info, err := b.leaderInfo(ctx, stream)
	if err != nil {
		return err
	}
	owed := min(upto, info.State.LastSeq)
	for progressed := time.Now(); after < owed; {
		before := after
		caughtUp, failed, err := b.scanOnce(ctx, stream, &after, upto, each)
		if err != nil {
			return err
		}
		if !caughtUp {
			owed = max(owed, after+1)
		} else if after < owed { // the rest was deleted, or the replica lags
			var next uint64
			if _, next, failed = b.fromStream(ctx, stream, fmt.Appendf(nil, `{"next_by_subj":">","seq":%d}`, after+1)); failed == nil && (next == 0 || next > owed) {
				return nil
			}
		}
		if after > before {
			progressed = time.Now()
		} else if sleep(ctx, again/4); ctx.Err() != nil || b.Conn.IsClosed() || time.Since(progressed) > stallMax {
			return errors.Join(fmt.Errorf("cannot read %s", stream), failed, ctx.Err())
		}
	}
	return nil
}

// scanOnce reads with one consumer and moves after along. failed is an error of the store, after
// which another consumer may continue, and err is an error of each.
func (b *Inbox) scanOnce(ctx context.Context, stream string, after *uint64, upto uint64, each func(*scanned) error) (caughtUp bool, failed, err error) {
	soon, cancel := context.WithTimeout(ctx, adjustMax)
	defer cancel()
	c, failed := b.js.CreateConsumer(soon, stream, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: *after + 1,
		AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Minute})
	if failed != nil {
		return false, failed, nil
	}
	defer b.deleteConsumer(stream, c.CachedInfo().Name)
	if c.CachedInfo().NumPending == 0 {
		return true, nil, nil
	}
	messages, failed := c.Messages(jetstream.PullMaxMessagesWithBytesLimit(aheadMessages, 2*aheadBytes))
	if failed != nil {
		return false, failed, nil
	}
	defer messages.Stop()
	defer context.AfterFunc(ctx, messages.Stop)()
	for count := uint64(1); ; count++ {
		m, failed := messages.Next(jetstream.NextMaxWait(readMax))
		if failed != nil {
			return false, failed, nil
		}
		meta, failed := m.Metadata()
		if failed != nil || meta.Sequence.Consumer != count {
			return false, errAnswerLost, nil
		}
		if meta.Sequence.Stream > upto {
			*after = upto
			return true, nil, nil
		}
		if meta.Sequence.Stream <= *after { // a replica that lags starts at its own end
			continue
		}
		*after = meta.Sequence.Stream
		if err := each(&scanned{m.Subject(), m.Headers(), m.Data(), *after, meta.Timestamp}); err != nil || meta.NumPending == 0 {
			return true, nil, err
		}
	}
}

// purge deletes the records of a stream up to a position: those of a subject, or all if it is "".
func (b *Inbox) purge(ctx context.Context, stream, subject string, upto uint64) error {
	if upto == 0 { // to JetStream, "before 1" means everything
		return nil
	}
	return b.retry(ctx, func(ctx context.Context) error {
		s, err := b.js.Stream(ctx, stream)
		if err != nil {
			return err
		}
		return s.Purge(ctx, jetstream.WithPurgeSubject(subject), jetstream.WithPurgeSequence(upto+1))
	})
}
