package inbox

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestLowerLimitDeletesOnlyWhatWasAllowed(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	x := open(t, s, "inbox.messages_max", "50")
	for i := range 30 {
		x.Write(&store.Write{To: []byte("alice"), Data: fmt.Append(nil, i, strings.Repeat(" ", 50_000)), Ticket: uint32(i)})
	}
	x.outcome(29)
	loss := func(want int64, changes map[string]string) {
		t.Helper()
		err := x.Preflight(t.Context(), changes)
		if e, ok := errors.AsType[*LossError](err); want == 0 && err != nil || want > 0 && (!ok || e.Deleted != want || e.Of != 30) {
			t.Errorf("%v: %v; want a loss of %d", changes, err, want)
		}
	}
	loss(0, map[string]string{"inbox.messages_max": "30", "inbox.age_max": "1m", "inbox.bytes_max": "2MiB", "other.knob": "1"})
	loss(20, map[string]string{"inbox.messages_max": "10"})
	loss(0, map[string]string{"inbox.messages_max": "10", "inbox.trim_max": "20"})
	loss(10, map[string]string{"inbox.bytes_max": "1MiB"})
	if n, err := x.countOlder(t.Context(), time.Now().Add(time.Hour), 30); n != 30 || err != nil {
		t.Errorf("%d messages are older than the future, %v", n, err)
	}

	low := open(t, s, "inbox.messages_max", "10", "inbox.age_max", "100h")
	if got := low.read("alice", 0); got.Waiting != 30 || got.Missed {
		t.Errorf("after a lower limit without permission: %d wait, missed %v", got.Waiting, got.Missed)
	}
	if e, ok := errors.AsType[*LossError](low.PendingRetention()); !ok || e.Deleted != 20 {
		t.Errorf("pending: %v", low.PendingRetention())
	}
	if r := low.Figures().Retention; r.Messages != 50 || r.AgeSeconds != 100*3600 {
		t.Errorf("limits in force: %+v", r)
	}
	allowed := open(t, s, "inbox.messages_max", "10", "inbox.trim_max", "20")
	if got := allowed.read("alice", 0); got.Waiting != 10 || !got.Missed || allowed.PendingRetention() != nil {
		t.Errorf("with permission: %d wait, missed %v, pending %v", got.Waiting, got.Missed, allowed.PendingRetention())
	}
}

func TestAuthorityLimitsChanges(t *testing.T) {
	f := func(a Authority, own, want int) {
		t.Helper()
		if got := permit(a, 100, own); got != want {
			t.Errorf("authority %d with %d: %d, want %d", a, own, got, want)
		}
	}
	f(MaySet, 10, 10)
	f(MayRaise, 10, 100)
	f(MayRaise, 200, 200)
	f(MayNotChange, 200, 100)
}

func TestHealth(t *testing.T) {
	var h health
	f := func(after time.Duration, want error) {
		t.Helper()
		if got := h.fault(h.answered.Add(after)); !errors.Is(got, want) {
			t.Errorf("after %s: %v, want %v", after, got, want)
		}
	}
	f(0, errOpening)
	h.sawLeader(retention{})
	f(silenceMax, nil)
	f(silenceMax+1, errNoLeader)
	for range failuresMax {
		f(0, nil)
		h.wrote(false)
	}
	f(0, errWritesFail)
	h.wrote(true)
	f(0, nil)
	h.opened(ErrForeign)
	f(0, ErrForeign)
}

func TestStoreThatStopsIsNotReady(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	x := open(t, s)
	x.wait("readiness", func() bool { return x.Figures().Ready })
	s.end()
	x.wait("the outage to show", func() bool { return !x.Figures().Ready })
	s.start()
	x.wait("the recovery to show", func() bool { return x.Figures().Ready })
}

func TestCheckVersion(t *testing.T) {
	for version, good := range map[string]bool{"1.4.1": false, "2.9.10": false, "2.10.29": false, "2.11.0": true, "2.15.3-beta": true, "3.0.0": true} {
		if err := checkVersion(version); (err == nil) != good {
			t.Errorf("%s: %v", version, err)
		}
	}
}
