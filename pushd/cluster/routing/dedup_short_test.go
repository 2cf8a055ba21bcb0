package routing

import (
	"testing"
	"time"
)

func TestOwnerReportsAShortenedWindow(t *testing.T) {
	limits := Limits{DedupIDs: 2, DedupWindow: time.Minute}
	ids := recentIDs{seen: map[uint64]struct{}{}}
	f := func(hash uint64, now, want time.Duration) {
		t.Helper()
		ids.add(recentID{hash: hash, at: now})
		if ids.expire(now, limits); ids.shortWindow(now) != want {
			t.Errorf("at %v, the window is reported as %v, want %v", now, ids.shortWindow(now), want)
		}
	}
	f(1, 0, 0)
	f(2, time.Second, 0)
	f(3, 5*time.Second, 5*time.Second)
	f(4, 65*time.Second, 0)
}
