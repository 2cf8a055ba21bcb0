package msglog

import (
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// On a gateway, the frames of a forwarder replace the tail for as long as their session is live.

// SetForwarded suspends or resumes the tail.
func (l *Log) SetForwarded(forwarded bool) {
	if !forwarded {
		l.groups.all.raise(l.Head(), l.storedAt.Load())
	}
	l.suspended.Set(forwarded)
}

// AcceptFrame records a frame's position and group activity, before DeliverFrame is called with it.
func (l *Log) AcceptFrame(f *forward.Frame) {
	for _, a := range f.Activity {
		l.groups.note(a.Group, a.Seq, a.StoredAt)
	}
	if m := f.Message; m != nil && m.Group {
		l.groups.note(forward.KeyOf(true, m.To), f.At.Messages, f.At.StoredAt)
	}
	raise(&l.storedAt, f.At.StoredAt)
	raise(&l.arriving, f.At.Messages)
}

// DeliverFrame passes a frame's message to Arrived, and advances the position.
func (l *Log) DeliverFrame(f *forward.Frame) {
	l.delivering.Lock()
	defer l.delivering.Unlock()
	seq := f.At.Messages
	if seq <= l.last.Load() || seq > l.arriving.Load() { // the latter happens after a rewind
		return
	}
	if m := f.Message; m != nil {
		l.config.Arrived(&store.Message{Group: m.Group, To: m.To, Seq: seq, Time: f.At.StoredAt / 1e6, Until: m.Until, Stamp: m.Stamp, Data: m.Data})
	}
	l.last.Store(seq)
}

// Delivering reports whether a call of Arrived is in progress.
func (l *Log) Delivering() bool {
	if !l.delivering.TryLock() {
		return true
	}
	l.delivering.Unlock()
	return false
}

// StoredAt returns the store's time of the newest message that was read, in ns since 1970.
func (l *Log) StoredAt() int64 { return l.storedAt.Load() }
