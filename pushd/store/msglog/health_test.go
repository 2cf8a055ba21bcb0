package msglog

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestHealth(t *testing.T) {
	var h health
	var writes writeStats
	f := func(after time.Duration, want error) {
		t.Helper()
		if got := cmp.Or(h.fault(h.answered.Add(after)), writes.fault(h.answered)); !errors.Is(got, want) {
			t.Errorf("after %s: %v, want %v", after, got, want)
		}
	}
	f(0, streams.ErrOpening)
	h.sawLeader(provision.Retention{})
	f(silenceMax, nil)
	f(silenceMax+1, streams.ErrNoLeader)
	for range failuresMax {
		f(0, nil)
		writes.record(h.answered, h.answered, store.WriteResult{Err: store.ErrUnavailable})
	}
	f(0, errWritesFail)
	writes.record(h.answered, h.answered, store.WriteResult{})
	f(0, nil)
	h.opened(nats.ErrReconnectBufExceeded)
	f(0, streams.ErrNoLeader)
	h.opened(provision.ErrForeign)
	f(0, provision.ErrForeign)
}

func TestWriteTimesAreForgotten(t *testing.T) {
	var w writeTimes
	begin := time.Now()
	w.record(begin.Add(-time.Second), begin)
	if l := w.recent(begin.Add(19 * time.Second)); l.Count() != 1 || l.Max() != int64(time.Second) {
		t.Errorf("after 19 s: %d writes, the longest %d ns", l.Count(), l.Max())
	}
	if n := w.recent(begin.Add(20 * time.Second)).Count(); n != 0 {
		t.Errorf("after 20 s: %d writes", n)
	}
}
