package backlog

import (
	"cmp"
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// JetStream deletes its oldest messages, for their age or for disk space, without a notification. So one node
// reads them shortly before, and counts those that were not acknowledged when they were deleted.
const (
	expiringMax   = 1 << 16 // messages that are read in advance; further deletions between two polls are not counted
	expiringBytes = 32 << 20
	expiringSoon  = 30 * time.Second
	// surplusChecksMax limits the deleted messages per poll for which the node checks whether they were surplus.
	surplusChecksMax = 256
)

// mayExpire reports whether a stream may soon delete its oldest messages.
func mayExpire(i *jetstream.StreamInfo) bool {
	return i.State.Msgs > 0 && (int64(i.State.Bytes) > i.Config.MaxBytes/2 || i.TimeStamp.Sub(i.State.FirstTime) > i.Config.MaxAge-expiringSoon)
}

// pollBytesMax is more than a store takes between two polls.
const pollBytesMax = 512 << 20

// oldest returns the position of the oldest message, which may have changed since the stream had this state.
func (r *Reader) oldest(ctx context.Context, info *jetstream.StreamInfo) (first uint64, err error) {
	mayHaveFilled := r.log.Head() > info.State.LastSeq && info.Config.MaxBytes < 2*pollBytesMax
	if !mayExpire(info) && !mayHaveFilled {
		return info.State.FirstSeq, nil
	}
	first = r.log.Last() + 1
	err = r.client.GetMany(ctx, streams.Messages, [][]byte{streams.NextOf(">", 0)}, func(_ int, d streams.Direct) { first = cmp.Or(d.Seq, first) })
	return first, err
}

// expiring is a message that is about to be deleted.
type expiring struct {
	seq      uint64
	storedAt int64 // ns since 1970
	size     int
	user     string // empty for a message to a group, which is not counted
}

// expiry is the state of watchExpiry.
type expiry struct {
	next    []expiring // oldest first
	bytes   int        // of next
	largest int        // of all messages so far; a full store may have this much space left
	evicted evictions
	checked uint64 // the newest message that markIdle has finished with
}

// CountExpired counts the messages that were deleted since the last call. One node of the fleet should call it
// with each poll of the message stream. It does not wait.
func (r *Reader) CountExpired(info *jetstream.StreamInfo) {
	select {
	case r.polls <- info:
	default:
	}
}

func (r *Reader) watchExpiry(ctx context.Context) {
	var e expiry
	for {
		select {
		case <-ctx.Done():
			return
		case info := <-r.polls:
			r.checkExpiry(ctx, &e, info)
		}
	}
}

// checkExpiry stops at an error of the store, and the next call continues.
func (r *Reader) checkExpiry(ctx context.Context, e *expiry, info *jetstream.StreamInfo) {
	e.evicted.sample(ctx, r, info)
	if r.countDeleted(ctx, e, info) != nil || !mayExpire(info) {
		return
	}
	at := info.State.FirstSeq - 1
	if n := len(e.next); n > 0 {
		at = e.next[n-1].seq
	}
	for left := uint64(1); left > 0 && at < info.State.LastSeq && len(e.next) < expiringMax && e.bytes < expiringBytes; {
		left, _ = r.client.GetRange(ctx, ">", at, rangeMessages, rangeBytes, func(d streams.Direct) {
			one := expiring{seq: d.Seq, storedAt: d.Time().UnixNano(), size: len(d.Data)}
			if m := d.Message(); !m.Group {
				one.user = string(m.To)
			}
			at = d.Seq
			e.next = append(e.next, one)
			e.bytes += one.size
			e.largest = max(e.largest, one.size)
		})
	}
	r.markIdle(ctx, e, info)
}

// countDeleted removes the messages from e that the store no longer has.
func (r *Reader) countDeleted(ctx context.Context, e *expiry, info *jetstream.StreamInfo) error {
	var users []string
	n := 0
	for ; n < len(e.next) && e.next[n].seq < info.State.FirstSeq; n++ {
		if user := e.next[n].user; user != "" {
			users = append(users, user)
		}
	}
	cursors, err := r.cursors.Load(ctx, users...)
	if err != nil {
		return err
	}
	limit := provision.CountLimitOf(info)
	kept, err := r.keptOf(ctx, users[:min(len(users), surplusChecksMax)], limit.Rule())
	if err != nil {
		return err
	}
	cutoff := info.TimeStamp.Add(-info.Config.MaxAge).UnixNano()
	full := info.Config.MaxBytes-int64(info.State.Bytes) < int64(e.largest)+info.Config.MaxBytes/20
	for _, m := range e.next[:n] {
		e.bytes -= m.size
		switch {
		case m.user == "" || m.seq <= cursors[m.user].Seq || !r.config.Belongs(m.user):
		case kept[m.user].count > limit.Current: // it was surplus
		case m.storedAt <= cutoff:
			r.count.overAge.Add(1)
		case full:
			r.count.overDisk.Add(1)
		} // otherwise the user had too many messages, which limitCount counts
	}
	e.next = e.next[n:]
	return nil
}
