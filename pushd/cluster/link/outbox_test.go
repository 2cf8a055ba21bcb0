package link

import (
	"testing"
	"time"
)

func TestOnlyABusyLinkCollectsRecords(t *testing.T) {
	f := func(every time.Duration, framesMin, framesMax uint64) {
		t.Helper()
		var o outbox
		now := time.Now()
		for range 1000 {
			now = now.Add(every)
			o.add([]byte("r"), true, now)
			o.next(now, never, never)
		}
		if got := o.stats.Frames; got < framesMin || got > framesMax {
			t.Errorf("1,000 records, one every %s, took %d frames", every, got)
		}
	}
	f(400*time.Microsecond, 1000, 1000)
	f(100*time.Microsecond, 100, 103)
}
