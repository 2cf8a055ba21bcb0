package feed

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// recordSink applies the follow records that a recordReader reads.
type recordSink interface {
	// needsHistory reports whether the records from before the node's start must be read.
	needsHistory() bool
	applyRecord(r forward.Record, seq uint64)
	// inOrder runs a step once the records before it are applied.
	inOrder(step func())
	// restartRecords calls rewind, which moves the reader back to the start, and forgets all records.
	restartRecords(rewind func())
	// recordsLoaded is called when the reader has first caught up.
	recordsLoaded()
}

// recordReader reads the stream of follows, which has one record per user.
type recordReader struct {
	client      *streams.Client
	lastMessage func() uint64 // the node's position in the log
	table       *table
	sink        recordSink
	tail        *streams.Tail
	suspended   signal.Signal[bool] // a forwarder replaces the tail

	delivering sync.Mutex    // held while last changes
	existing   uint64        // the newest record from before the reader started, or 0 once it has been read
	gaveUpAt   time.Time     // see awaitMessages
	created    time.Time     // of the stream
	last       atomic.Uint64 // the newest record that was read
	loaded     atomic.Bool   // all records that existed at the start were applied
	stale      atomic.Bool   // all records must be read again
}

func newRecordReader(client *streams.Client, lastMessage func() uint64, t *table, sink recordSink) *recordReader {
	r := &recordReader{client: client, lastMessage: lastMessage, table: t, sink: sink}
	r.tail = streams.NewTail(client, streams.TailConfig{Stream: streams.Follows, Position: r.last.Load, Deliver: r.deliver,
		Delivering: &r.delivering, Check: func(context.Context) error { return nil }, Suspended: &r.suspended})
	return r
}

// run reads until ctx is done. ready reports whether the streams are open.
func (r *recordReader) run(ctx context.Context, ready func() bool) {
	for ctx.Err() == nil {
		if !ready() {
			streams.Sleep(ctx, 4*streams.ReadyPoll)
			continue
		}
		r.read(ctx)
		streams.Sleep(ctx, streams.RetryDelay)
	}
}

// read returns when the stream has been replaced or has to be read again.
func (r *recordReader) read(ctx context.Context) {
	s, err := r.client.JS.Stream(ctx, streams.Follows)
	if err != nil {
		return
	}
	newest, err := r.newest(ctx)
	if err != nil {
		return
	}
	position := r.begin(s.CachedInfo(), newest)
	r.tail.Run(ctx, func(info *jetstream.StreamInfo) bool {
		valid := !r.stale.Load() && !r.replaced(info, position)
		position = r.last.Load()
		if valid && !r.loaded.Load() { // the newest record may have been erased since
			if newest, err := r.newest(ctx); err == nil && newest <= position {
				r.delivering.Lock()
				defer r.delivering.Unlock()
				r.caughtUp()
			}
		}
		return valid
	})
}

// newest returns the position of the newest record. It asks the leader, because the tail may read from a replica that
// has just restarted, and reports no pending records although it lacks some.
func (r *recordReader) newest(ctx context.Context) (uint64, error) {
	_, seq, err := r.client.GetFromLeader(ctx, streams.Follows, streams.NewestOf(streams.FollowsPrefix+"*"))
	return seq, err
}

// begin chooses and returns the position from which to read.
func (r *recordReader) begin(info *jetstream.StreamInfo, newest uint64) uint64 {
	r.delivering.Lock()
	defer r.delivering.Unlock()
	stale := r.stale.Swap(false)
	switch {
	case stale || r.replaced(info, r.last.Load()):
		r.sink.restartRecords(func() {
			r.loaded.Store(false)
			r.last.Store(0)
		})
	case r.created.IsZero() && !r.sink.needsHistory():
		r.moveTo(info.State.LastSeq)
	}
	r.created = info.Created
	if r.existing = newest; newest <= r.last.Load() {
		r.caughtUp()
	}
	return r.last.Load()
}

// caughtUp ends the reading of the existing records. The caller holds delivering.
func (r *recordReader) caughtUp() {
	r.existing = 0
	r.sink.inOrder(r.setLoaded)
}

// replaced reports whether the stream ends before a position that was read earlier, and not merely because
// its leader is behind a replica.
func (r *recordReader) replaced(info *jetstream.StreamInfo, position uint64) bool {
	return info.State.LastSeq < position && (r.client.Replicas == 1 || !info.Created.Equal(r.created))
}

func (r *recordReader) current() bool { return r.loaded.Load() && !r.stale.Load() }

func (r *recordReader) setLoaded() {
	was := r.loaded.Swap(true)
	if !was {
		r.sink.recordsLoaded()
	}
}

func (r *recordReader) moveTo(seq uint64) {
	r.last.Store(seq)
	r.sink.inOrder(func() { r.table.advance(seq) })
}

func (r *recordReader) deliver(msg jetstream.Msg, meta *jetstream.MsgMetadata) {
	if r.existing != 0 && meta.Sequence.Stream >= r.existing {
		defer r.caughtUp()
	}
	name, ok := streams.ReadName(nil, strings.TrimPrefix(msg.Subject(), streams.FollowsPrefix))
	var stored streams.FollowsRecord
	if !ok || json.Unmarshal(msg.Data(), &stored) != nil {
		return
	}
	r.awaitMessages(&stored)
	r.sink.applyRecord(forward.Record{User: string(name), Groups: stored.Groups, StoredAt: meta.Timestamp.UnixNano(), Late: r.existing != 0}, meta.Sequence.Stream)
	r.moveTo(meta.Sequence.Stream)
}

// awaitMessages lets the node pass on the messages from before a follow, which the new follower must not get. After
// a timeout it does not wait for a while, because a damaged log may never reach that position.
func (r *recordReader) awaitMessages(stored *streams.FollowsRecord) {
	const waitMax, pause = spreadMax / 2, 10 * time.Second
	began := time.Now()
	for _, since := range stored.Since {
		for r.lastMessage() < since && time.Since(r.gaveUpAt) > pause {
			time.Sleep(time.Millisecond)
			if time.Since(began) > waitMax {
				r.gaveUpAt = time.Now()
			}
		}
	}
}

// deliverFrame takes the records of a forwarder's frame. The position may go back, because a lookup returns
// what the forwarder knows, whatever the tail has passed.
func (r *recordReader) deliverFrame(f *forward.Frame) {
	r.delivering.Lock()
	defer r.delivering.Unlock()
	for _, record := range f.Records {
		r.sink.applyRecord(record, f.At.Follows)
	}
	if r.last.Load() != f.At.Follows {
		r.moveTo(f.At.Follows)
	}
}
