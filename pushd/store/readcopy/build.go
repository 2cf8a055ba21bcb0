package readcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	// The copy leaves this much of the disk free, or a fifth of a small disk. That is twice the level at which the node
	// warns of a full disk.
	reserveMax = 2 << 30
	// slowSegments is the size, in segments, from which the part of the log that lacks a copy is a problem.
	slowSegments = 16
	retryAfter   = 10 * time.Second
)

// builder is the state of Run.
type builder struct {
	*Copy
	loaded    bool
	lacksRoom bool
	compacted compaction
	saved     *Cleaned // in the label
}

// Run keeps the files up to date until ctx is done.
func (c *Copy) Run(ctx context.Context) {
	if c.config.Dir == "" {
		return
	}
	b := builder{Copy: c}
	for ctx.Err() == nil {
		c.writing.Lock()
		again, err := b.step(ctx)
		c.writing.Unlock()
		c.failing.Store(err != nil || b.lacksRoom)
		if err != nil && ctx.Err() == nil {
			c.report("the read copy of the store cannot be written, so returning users wait longer: %v", err)
			streams.Sleep(ctx, retryAfter)
		}
		if !again {
			select {
			case <-ctx.Done():
			case <-c.wake:
			}
		}
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.stale.Load() {
		_ = c.remove() // the next process checks the files too
	}
	c.tail.setActive(false)
	c.release()
	c.closed = true
}

func (c *Copy) report(format string, args ...any) {
	if !c.isLarge(c.log.Info()) {
		c.status.Store(nil)
		return
	}
	c.status.Store(new(fmt.Sprintf(format, args...)))
}

// step copies at most one segment from the log. again says that more work is waiting.
func (b *builder) step(ctx context.Context) (again bool, err error) {
	info := b.log.Info()
	if !b.log.Ready() || !streams.HasLeader(info) || streams.PauseOf(info) != nil {
		return false, nil
	}
	if err := b.validate(ctx, info); err != nil {
		return false, err
	}
	b.expire(info)
	missing := b.missingRoom(info)
	b.lacksRoom = missing > 0
	if b.lacksRoom {
		b.report("the disk is too small for the read copy of the store, so returning users wait longer: free %s, or lower inbox.bytes_max", units.Bytes(missing))
		return false, b.remove()
	}
	b.tail.setActive(true)
	if err := errors.Join(b.writeTail(), b.saveCleaned()); err != nil {
		return false, err
	}
	lacking := b.lackingBytes(info)
	if lacking > slowSegments*int64(b.config.SegmentBytes) {
		b.report("the read copy of the store is being built, and %s are left; until then, returning users wait longer", units.Bytes(lacking))
	} else {
		b.status.Store(nil)
	}
	if b.isWasteful(info) {
		if err := b.compact(ctx, info); err != nil {
			return false, err
		}
	}
	missingUpto := b.missingUpto()
	if missingUpto <= b.contents.upto {
		return false, nil
	}
	return b.copyFromLog(ctx, missingUpto)
}

// copyFromLog copies the next messages up to a position.
func (b *builder) copyFromLog(ctx context.Context, upto uint64) (again bool, err error) {
	next, err := b.scan(ctx, b.contents.upto, upto)
	if err != nil {
		return false, err
	}
	info, err := b.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return false, err
	}
	b.tail.suspect(info.State.LastSeq)
	b.dropErased(next)

	// The scan may have missed what the log has deleted from its front. A crash can bring those messages back, so a
	// segment must not claim their positions.
	b.expire(info)
	if next.upto <= b.contents.upto {
		return true, nil
	}
	next.startAfter(b.contents.upto)

	if next.size() < b.config.SegmentBytes && next.after == b.contents.end() && b.tail.prepend(next) {
		return false, nil
	}
	return true, b.write(next)
}

// writeTail writes the tail's full batch, even if the copy lacks earlier messages. Those are then all that must be read
// from the log again, which takes longer than storing them.
func (c *Copy) writeTail() error {
	if b := c.tail.takeFull(c.contents.end()); b != nil {
		return c.write(b)
	}
	return nil
}

// missingUpto returns the end of the first range that the copy lacks.
func (b *builder) missingUpto() uint64 {
	for _, s := range b.contents.segments {
		if s.after > b.contents.upto {
			return s.after
		}
	}
	return b.tail.start(b.log.Last())
}

// validate leaves contents that match the log, and may be empty.
func (b *builder) validate(ctx context.Context, info *jetstream.StreamInfo) (err error) {
	switch identity := b.contents.identity; {
	case b.stale.Load() || identity != 0 && identity != identityOf(info):
		err = b.remove()
	case !b.loaded:
		b.tail.suspect(info.State.LastSeq)
		err = b.load(ctx, info)
	}
	if err != nil {
		return err
	}
	b.loaded = true
	if b.contents.identity == 0 {
		first := max(1, info.State.FirstSeq)
		b.replace(contents{identity: identityOf(info), first: first, upto: first - 1})
	}
	return nil
}

// expire follows the log's limits on age and size.
func (b *builder) expire(info *jetstream.StreamInfo) {
	next := b.contents
	if info.State.FirstSeq <= min(next.first, next.upto+1) {
		return
	}
	next.first = max(next.first, info.State.FirstSeq)
	if head, _ := b.tail.head(next.upto); head.upto < next.first { // otherwise the tail would be read again at each poll
		next.upto = max(next.upto, next.first-1)
	}
	next.segments = slices.DeleteFunc(slices.Clone(next.segments), func(s *segment) bool { return s.upto < next.first })
	next.advance()
	b.replace(next)
}

// lackingBytes estimates the size of the messages that the node has passed and not copied.
func (b *builder) lackingBytes(info *jetstream.StreamInfo) int64 {
	s, last := &info.State, b.log.Last()
	if last <= b.contents.upto || s.Msgs == 0 {
		return 0
	}
	return int64(min(last-b.contents.upto, s.Msgs) * (s.Bytes / s.Msgs))
}

// missingRoom returns by how much the complete copy would cut into the reserve. To return, it needs a quarter more.
func (b *builder) missingRoom(info *jetstream.StreamInfo) int64 {
	free, total := b.config.Disk(filepath.Dir(b.config.Dir))
	size := int64(info.State.Bytes)
	if b.lacksRoom {
		size += size / 4
	}
	return min(reserveMax, total/5) + max(0, size-b.contents.bytes()) - free
}

var errBatchFull = errors.New("the batch is full")

// scan reads the log after a position, until it has a segment or has reached upto.
func (c *Copy) scan(ctx context.Context, after, upto uint64) (*batch, error) {
	b := newBatch(after)
	var m store.Message
	err := c.client.Scan(ctx, streams.Range{Stream: streams.Messages, After: after, Upto: upto}, func(r *streams.Record) error {
		if err := c.writeTail(); err != nil {
			return err
		}
		m.Seq, m.Time = r.Seq, max(0, streams.FirstStored(r.Header, r.Time).UnixMilli())
		streams.ReadMessage(&m, r.Subject, r.Header, r.Data)
		b.add(r.Subject, &m, r.Time)
		if b.size() >= c.config.SegmentBytes {
			return errBatchFull
		}
		return nil
	})
	switch {
	case errors.Is(err, errBatchFull):
	case err != nil:
		return nil, err
	case b.upto < upto: // the rest was deleted, or the leader lags behind this node
		_, next, err := c.client.GetFromLeader(ctx, streams.Messages, streams.NextOf(">", b.upto))
		if err != nil || next <= upto {
			return nil, cmp.Or(err, store.ErrUnavailable)
		}
		b.upto = upto
	}
	return b, nil
}
