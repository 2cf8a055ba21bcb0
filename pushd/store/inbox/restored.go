package inbox

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// A restore appends its messages to the stream, so no position is ever used twice. This file is how
// nodes and clients get from a position before a restore to one after it.
const (
	metaRestored   = "pushfleet.restored"
	formRestored   = "after %d up to %d"
	headerRestored = "Push-Restored"
	formOrigin     = "%x %x %x"
)

// restoredSpan is where the latest restore has put its messages. It is zero without a restore.
type restoredSpan struct{ after, upto uint64 }

func restoredOf(info *jetstream.StreamInfo) (s restoredSpan) {
	if _, err := fmt.Sscanf(info.Config.Metadata[metaRestored], formRestored, &s.after, &s.upto); err != nil {
		return restoredSpan{}
	}
	return s
}

// origin is the header of a restored message; see storebackup.Record.
type origin struct {
	seq, id uint64
	time    int64
}

func (o origin) header() nats.Header {
	return nats.Header{headerRestored: {fmt.Sprintf(formOrigin, o.seq, o.id, o.time)}}
}

func originOf(h nats.Header) (o origin, ok bool) {
	v := h[headerRestored]
	if len(v) == 0 {
		return o, false
	}
	_, err := fmt.Sscanf(v[0], formOrigin, &o.seq, &o.id, &o.time)
	return o, err == nil
}

// restores is what a node knows of restores.
type restores struct {
	latest atomic.Pointer[restoredSpan] // as of the last opening; never nil
	paused atomic.Bool                  // at the last attempt to open the store
	met    atomic.Bool                  // the tail has met a restored message, and takes nothing until the next opening
}

// precedes reports whether a position is from before the latest restore.
func (r *restores) precedes(seq uint64) bool {
	s := r.latest.Load()
	return seq > store.CameFirst && seq <= s.after
}

// stopsAt reports whether the tail must not pass a message. A node that has missed the pause of a
// restore would otherwise deliver the restored messages as new ones.
func (r *restores) stopsAt(h nats.Header) bool {
	if len(h[headerRestored]) > 0 {
		r.met.Store(true)
	}
	return r.met.Load()
}

// interrupts reports whether the store has to be opened again.
func (r *restores) interrupts(info *jetstream.StreamInfo) bool {
	return pauseOf(info) != nil || r.met.Load() || restoredOf(info) != *r.latest.Load()
}

// passRestore moves the node to the end of the restored messages, if it is before that.
func (b *Inbox) passRestore(info *jetstream.StreamInfo) {
	s := restoredOf(info)
	b.messages.giving.Lock()
	defer b.messages.giving.Unlock()
	b.restores.latest.Store(&s)
	b.restores.met.Store(false)
	defer b.restores.paused.Store(false)
	if b.last.Load() >= s.upto {
		return
	}
	b.Log.Info("inbox: the store was restored from a backup; clients get a gap and continue with their unacknowledged messages")
	b.feed.end(errRewound)
	b.last.Store(s.upto)
	b.forwarding.reset()
	b.arriving.Store(s.upto)
	b.storedAt.Store(0)
	b.heard.from.Store(s.upto)
	b.reader.recent.Store(nil)
	b.floors.forgetAfter(0)
	if b.Restored != nil {
		b.Restored()
	}
}

// missedImport reports whether a position of the main shard may need a restore that the node has not noticed yet.
// Without it, the client would get the messages before its position again.
func (b *Inbox) missedImport(position uint64) bool {
	if b.Shard == 0 || position <= store.CameFirst || store.ShardOf(position) != 0 || b.restores.precedes(position) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), readMax)
	defer cancel()
	s, err := b.leaderStream(ctx)
	return err != nil || restoredOf(s.CachedInfo()) != restoredSpan{}
}

// beforeRestore takes over a request whose position is from before the latest restore. The answer
// is the position before the first restored message that the client had not reached.
func (r *reading) beforeRestore(a store.Ask) bool {
	old := a.After
	if a.Floor && old == 0 {
		old = a.Came
	}
	if !a.Look && r.b.missedImport(old) {
		a.Got(&store.Batch{Err: store.ErrUnavailable})
		return true
	}
	if a.Look || !r.b.restores.precedes(old) {
		return false
	}
	span := r.b.restores.latest.Load()
	got, names := &store.Batch{Rewound: true, Restored: true, From: span.upto}, a.All
	if names == nil {
		names = []string{a.To}
	}
	for _, name := range names {
		subject := subjectOf(a.Group || a.All != nil, []byte(name))
		for at, more := span.after, true; more && at < got.From && got.Err == nil; {
			more, got.Err = r.fetch(subject, at+1, batchMessages, batchBytes, func(m *nats.Msg, seq uint64) {
				if was, _ := originOf(m.Header); was.seq > old {
					got.From = min(got.From, seq-1)
				}
				at = seq
			})
		}
	}
	a.Got(got)
	return true
}
