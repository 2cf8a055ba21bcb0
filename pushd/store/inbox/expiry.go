package inbox

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// The store drops its oldest messages, for their age or for room, and tells nobody. So one node
// reads them shortly before, and counts those that had not been acknowledged when they went.
const (
	doomedMax   = 1 << 16  // that are read ahead; what the store drops beyond between two looks is not counted
	doomedBytes = 32 << 20 // of these
	doomedSoon  = 30 * time.Second
)

// drops tells whether a stream may drop its oldest messages before long.
func drops(i *jetstream.StreamInfo) bool {
	return i.State.Msgs > 0 && (int64(i.State.Bytes) > i.Config.MaxBytes/2 || i.TimeStamp.Sub(i.State.FirstTime) > i.Config.MaxAge-doomedSoon)
}

// oldest is the position of the first message that is kept, which may have changed since the last look.
func (r *reading) oldest() (first uint64, err error) {
	if !r.b.drops.Load() {
		return r.b.first.Load(), nil
	}
	first = r.b.last.Load() + 1
	_, err = r.fetch(">", 1, 1, sweepBytes, func(_ *nats.Msg, seq uint64) { first = seq })
	return first, err
}

// doomed is a message that is about to be dropped.
type doomed struct {
	seq  uint64
	at   int64  // ns since 1970 when it was stored
	size int    // of its data
	user string // "": it is for a group, whose history is owed to nobody
}

// expiry belongs to the goroutine that runs it.
type expiry struct {
	*reading
	next    []doomed // oldest first
	bytes   int      // of these
	largest int      // of all so far: a store that is full may have as much room
}

// countExpired takes each look at the stream, until ctx is done.
func (b *Inbox) countExpired(ctx context.Context) error {
	r, end, err := newReading(b)
	if err != nil {
		return err
	}
	b.tasks.Go(func() {
		defer end()
		for e := (expiry{reading: r}); ; {
			select {
			case <-ctx.Done():
				return
			case info := <-b.looks:
				e.look(info)
			}
		}
	})
	return nil
}

func (e *expiry) look(info *jetstream.StreamInfo) {
	c, s := &info.Config, &info.State
	old, room := info.TimeStamp.Add(-c.MaxAge), c.MaxBytes-int64(s.Bytes)
	for len(e.next) > 0 && e.next[0].seq < s.FirstSeq {
		if !e.count(s.FirstSeq, old, room < int64(e.largest)+c.MaxBytes/20) {
			return
		}
	}
	if !drops(info) {
		return
	}
	at := s.FirstSeq - 1
	if n := len(e.next); n > 0 {
		at = e.next[n-1].seq
	}
	for more := at < s.LastSeq; more && len(e.next) < doomedMax && e.bytes < doomedBytes; {
		more, _ = e.fetch(">", at+1, sweepMessages, sweepBytes, func(m *nats.Msg, seq uint64) { // or at the next look
			stored, _ := time.Parse(time.RFC3339Nano, m.Header.Get("Nats-Time-Stamp"))
			d := doomed{seq: seq, at: stored.UnixNano(), size: len(m.Data)}
			if _, one := messageOf(m, seq); !one.Group {
				d.user = string(one.To)
			}
			at, e.next, e.bytes, e.largest = seq, append(e.next, d), e.bytes+d.size, max(e.largest, d.size)
		})
	}
}

// count takes off some messages before the first that is kept; false if the store does not answer.
func (e *expiry) count(first uint64, old time.Time, full bool) bool {
	gone := e.next[:min(len(e.next), sweepFloors)]
	if n := slices.IndexFunc(gone, func(d doomed) bool { return d.seq >= first }); n >= 0 {
		gone = gone[:n]
	}
	asks := make([]store.Ask, len(gone))
	for i, d := range gone {
		asks[i] = store.Ask{To: d.user, Floor: d.user != ""}
	}
	floorOf := e.floorsOf(asks)
	for _, d := range gone {
		if d.user != "" && e.b.belongs(d.user) {
			switch low, err := floorOf(d.user); {
			case err != nil:
				return false
			case d.seq <= low.Seq:
			case d.at <= old.UnixNano():
				e.b.count.old.Add(1)
			case full:
				e.b.count.crowded.Add(1)
			} // else its user had too many, which is counted when he comes
		}
		e.next, e.bytes = e.next[1:], e.bytes-d.size
	}
	return true
}
