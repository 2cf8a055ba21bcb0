package drain

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitClientsLeavesTimeToStop(t *testing.T) {
	f := func(clients int64, cores float64, leaveAfter, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			AwaitClients(ctx, cores, func() int64 {
				if time.Since(begin) >= leaveAfter {
					return 0
				}
				return clients
			})
			if got := time.Since(begin); got != want {
				t.Errorf("%d clients on %g cores: waited %s, want %s", clients, cores, got, want)
			}
		})
	}
	const clients = int64(30 * time.Second / closeCost)
	f(10, 2, 3*time.Second, 3*time.Second)
	f(10, 2, time.Hour, 25*time.Second)
	f(clients, 2, time.Hour, 10*time.Second)
	f(clients/4, 0.5, time.Hour, 10*time.Second)
	f(clients, 1, time.Hour, 0)
}
