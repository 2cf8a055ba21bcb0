package drain

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitClientsLeavesTimeToStop(t *testing.T) {
	f := func(clients int64, leaveAfter, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			AwaitClients(ctx, func() int64 {
				if time.Since(begin) >= leaveAfter {
					return 0
				}
				return clients
			})
			if got := time.Since(begin); got != want {
				t.Errorf("%d clients: waited %s, want %s", clients, got, want)
			}
		})
	}
	perSecond := int64(time.Second/closeCost) * int64(runtime.GOMAXPROCS(0))
	f(10, 3*time.Second, 3*time.Second)
	f(10, time.Hour, 25*time.Second)
	f(15*perSecond, time.Hour, 10*time.Second)
	f(60*perSecond, time.Hour, 0)
}
