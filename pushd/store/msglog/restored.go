package msglog

import (
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// restores is what a node knows of restores.
type restores struct {
	latest atomic.Pointer[streams.RestoredSpan] // as of the last opening; never nil
	paused atomic.Bool                          // at the last attempt to open the store
	met    atomic.Bool                          // the tail has met a restored message, and takes nothing until the next opening
}

// stopsAt reports whether the tail must not pass a message. A node that has missed the pause of a
// restore would otherwise deliver the restored messages as new ones.
func (r *restores) stopsAt(h nats.Header) bool {
	if len(h[streams.HeaderRestored]) > 0 {
		r.met.Store(true)
	}
	return r.met.Load()
}

// interrupts reports whether the store has to be opened again.
func (r *restores) interrupts(info *jetstream.StreamInfo) bool {
	return streams.PauseOf(info) != nil || r.met.Load() || streams.RestoredOf(info) != *r.latest.Load()
}

// passRestore moves the node to the end of the restored messages, if it is before that.
func (l *Log) passRestore(info *jetstream.StreamInfo) {
	s := streams.RestoredOf(info)
	l.delivering.Lock()
	defer l.delivering.Unlock()
	l.restores.latest.Store(&s)
	l.restores.met.Store(false)
	defer l.restores.paused.Store(false)
	if l.last.Load() >= s.Upto {
		return
	}
	l.client.Log.Info("inbox: the store was restored from a backup; clients get a gap and continue with their unacknowledged messages")
	l.reposition(s.Upto)
	l.storedAt.Store(0)
	l.config.Restored()
}

// Restored returns the span of the latest restore that the node has noticed.
func (l *Log) Restored() streams.RestoredSpan { return *l.restores.latest.Load() }

// Paused reports whether the store was paused when the node last tried to open it.
func (l *Log) Paused() bool { return l.restores.paused.Load() }
