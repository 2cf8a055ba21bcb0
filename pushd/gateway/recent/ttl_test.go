package recent

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestNothingExpiresWhileClientsWaitToLogIn(t *testing.T) {
	ttl := &TTL{Duration: knob.NewRegistry().Duration(knob.Spec{Name: "replay.ttl", Help: "A test."}, time.Minute, 0, time.Hour)}
	now := time.Unix(1e9, 0)
	f := func(seconds int, deferred bool, want time.Duration) {
		t.Helper()
		for range seconds {
			now = now.Add(time.Second)
			ttl.Observe(now, deferred)
		}
		if got := ttl.Get(); got != want {
			t.Errorf("after %d s with deferred=%t: %v, want %v", seconds, deferred, got, want)
		}
	}
	f(100, false, time.Minute)
	f(61, true, 2*time.Minute)
	f(30, false, 150*time.Second)
	f(11, false, time.Minute)
	f(1000, true, 4*time.Minute)
}
