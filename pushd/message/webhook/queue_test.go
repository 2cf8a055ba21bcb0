package webhook

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueueSendsOnlyInItsStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		ctx, cancel := context.WithCancel(t.Context())
		waiting, due := 0, time.Now()
		q := NewQueue(ctx, &mu, func() (func(), time.Duration) {
			if waiting == 0 || time.Now().Before(due) {
				return nil, time.Until(due)
			}
			waiting--
			return func() { time.Sleep(time.Second) }, 0
		}, slog.New(slog.DiscardHandler))
		mu.Lock()
		defer mu.Unlock()
		f := func(state State, wantWaiting int, wantTime time.Duration) {
			t.Helper()
			began := time.Now()
			waiting = 2
			q.SetState(state)
			q.AwaitRequests()
			if waiting != wantWaiting || time.Since(began) != wantTime {
				t.Errorf("%d wait after %v", waiting, time.Since(began))
			}
		}
		f(Preparing, 2, 0)
		f(Serving, 0, time.Second)
		f(Held, 2, 0)
		f(Closing, 0, time.Second)

		due = time.Now().Add(time.Minute)
		f(Serving, 2, 0)
		mu.Unlock()
		time.Sleep(2 * time.Minute)
		mu.Lock()
		if waiting != 0 {
			t.Errorf("%d wait after the pause", waiting)
		}

		cancel()
		f(Serving, 2, 0)
	})
}
