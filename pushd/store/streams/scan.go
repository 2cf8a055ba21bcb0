package streams

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Unlimited as Range.Upto makes a scan continue until it has caught up with the writers. A stream whose records
// replace each other needs that, because a record that is replaced during the scan moves to the end.
const Unlimited = math.MaxUint64

// scanBuffer is how many records wait between the subscription and the caller of a scan.
const scanBuffer = 16

// Range selects the records of a scan.
type Range struct {
	Stream      string
	After, Upto uint64
	NoData      bool // only Record.Size is needed
}

// Record is one record of a scan.
type Record struct {
	Subject string
	Header  nats.Header
	Data    []byte
	Seq     uint64
	Time    time.Time
}

// Size returns the length of the data that Range.NoData has left out.
func (r *Record) Size() int64 {
	size, _ := strconv.ParseInt(r.Header.Get(nats.MsgSize), 10, 64)
	return size
}

// Scan calls each with the records of a range, in order. It ends at the first error of each, at r.Upto, or when it
// has caught up and has all records that the leader had at the start.
func (c *Client) Scan(ctx context.Context, r Range, each func(*Record) error) error {
	stream, after := r.Stream, r.After
	info, err := c.LeaderInfo(ctx, stream)
	if err != nil {
		return err
	}
	target := min(r.Upto, info.State.LastSeq)
	for progressed := time.Now(); after < target; {
		before := after
		caughtUp, failed, err := c.scanOnce(ctx, r, &after, each)
		if err != nil {
			return err
		}
		if !caughtUp {
			target = max(target, after+1)
		} else if after < target { // the rest was deleted, or the replica lags
			var next uint64
			_, next, failed = c.GetFromLeader(ctx, stream, NextOf(">", after))
			if failed == nil && (next == 0 || next > target) {
				return nil
			}
		}
		if after > before {
			progressed = time.Now()
			continue
		}
		Sleep(ctx, RetryDelay/4)
		if ctx.Err() != nil || c.Conn.IsClosed() || time.Since(progressed) > StallMax {
			return errors.Join(fmt.Errorf("cannot read %s", stream), failed, ctx.Err())
		}
	}
	return nil
}

// scanOnce reads with one consumer and moves after along. failed is an error of the store, after
// which another consumer may continue, and err is an error of each.
func (c *Client) scanOnce(ctx context.Context, r Range, after *uint64, each func(*Record) error) (caughtUp bool, failed, err error) {
	soon, cancel := context.WithTimeout(ctx, UpdateTimeout)
	defer cancel()
	cons, failed := c.JS.CreateConsumer(soon, r.Stream, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: *after + 1,
		HeadersOnly: r.NoData, AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Minute})
	if failed != nil {
		return false, failed, nil
	}
	defer c.deleteConsumer(r.Stream, cons.CachedInfo().Name)
	if cons.CachedInfo().NumPending == 0 {
		return true, nil, nil
	}
	// The iterator of cons.Messages has no space for the server's status messages, and drops records when it is full.
	messages := make(chan jetstream.Msg, scanBuffer)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	reading, failed := cons.Consume(func(m jetstream.Msg) {
		select {
		case messages <- m:
		case <-ctx.Done():
		}
	}, jetstream.PullMaxMessagesWithBytesLimit(prefetchMessages, 2*prefetchBytes))
	if failed != nil {
		return false, failed, nil
	}
	defer reading.Stop()
	silence := time.NewTimer(RequestTimeout)
	defer silence.Stop()
	for count := uint64(1); ; count++ {
		silence.Reset(RequestTimeout)
		var m jetstream.Msg
		select {
		case m = <-messages:
		case <-silence.C:
			return false, nats.ErrTimeout, nil
		case <-ctx.Done():
			return false, ctx.Err(), nil
		}
		meta, failed := m.Metadata()
		if failed != nil || meta.Sequence.Consumer != count {
			return false, errResponseLost, nil
		}
		if meta.Sequence.Stream > r.Upto {
			*after = r.Upto
			return true, nil, nil
		}
		if meta.Sequence.Stream <= *after { // a replica that lags starts at its own end
			continue
		}
		*after = meta.Sequence.Stream
		if err := each(&Record{m.Subject(), m.Headers(), m.Data(), *after, meta.Timestamp}); err != nil || meta.NumPending == 0 {
			return true, nil, err
		}
	}
}

// deleteConsumer does not wait for the answer. If the request is lost, the consumer expires.
func (c *Client) deleteConsumer(stream, name string) {
	_ = c.Conn.PublishRequest("$JS.API.CONSUMER.DELETE."+stream+"."+name, nats.NewInbox(), nil)
}
