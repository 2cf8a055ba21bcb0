package drain

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// HAProxy needs up to 7 s to notice a stop, and a container runtime kills the process after 10 s.
func TestStopFitsBetweenTheBalancerAndTheContainerRuntime(t *testing.T) {
	for _, earlier := range []time.Duration{0, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			d := New(Config{Loops: &figures.Loops{}, Clients: func() int64 { return 100 }, Prepare: func(context.Context) {}})
			began := time.Now().Add(-earlier)
			rest := d.BeforeStop(ctx, began, 5*time.Second)
			if open := time.Since(began); open <= 7*time.Second || open+rest > 8500*time.Millisecond {
				t.Errorf("after steps of %v, the port stays open for %v, and the last clients for %v more", earlier, open, rest)
			}
		})
	}
}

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

func TestDeadline(t *testing.T) {
	f := func(window, clientsGone, wantClients, wantBackEnds time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			outer, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			d := NewDeadline(began, window)
			time.Sleep(clientsGone)
			ctx, cancel := d.ForBackEnds(outer)
			defer cancel()
			<-ctx.Done()
			if clients, backEnds := d.ForClients().Sub(began), time.Since(began); clients != wantClients || backEnds != wantBackEnds {
				t.Errorf("window %v, clients gone after %v: waits %v for clients, and %v for back ends", window, clientsGone, clients, backEnds)
			}
		})
	}
	const ms = time.Millisecond
	f(5000*ms, 8500*ms, 8500*ms, 9000*ms)
	f(0, 0, 8500*ms, 9000*ms)
	f(10_000*ms, 0, 17_500*ms, 18_000*ms)
	f(5000*ms, 9000*ms, 8500*ms, 9250*ms)
	f(5000*ms, 15_000*ms, 8500*ms, 30_000*ms)
}
