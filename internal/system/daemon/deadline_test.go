package daemon

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopIsExtendedWhileItMakesProgress(t *testing.T) {
	f := func(progress, then time.Duration, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			var remaining atomic.Int64
			remaining.Store(1000)
			stop := func(ctx context.Context) error {
				for range progress / time.Second {
					time.Sleep(time.Second - time.Millisecond)
					remaining.Add(-1)
					time.Sleep(time.Millisecond)
				}
				if deadline, _ := ctx.Deadline(); time.Until(deadline) < 9*time.Second {
					t.Errorf("the last steps have only %s", time.Until(deadline))
				}
				select {
				case <-ctx.Done():
					return context.Cause(ctx)
				case <-time.After(then):
					return nil
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			err := Run(ctx, Options{Signals: make(chan os.Signal), Remaining: remaining.Load}, Part{Name: "node", Stop: stop})
			if got := fmt.Sprint(err); got != want {
				t.Errorf("after %s of progress: got %s, want %s", progress, got, want)
			}
		})
	}
	f(0, time.Hour, "stop node: timed out after 30s")
	f(5*time.Second, time.Hour, "stop node: timed out after 30s")
	f(90*time.Second, 8*time.Second, "<nil>")
	f(90*time.Second, time.Hour, "stop node: timed out after 1m40s")
}

func TestSystemdHearsOfAnExtendedStop(t *testing.T) {
	s := newSystemd(t)
	var remaining atomic.Int64
	p := process{Options: Options{Notify: s.notifier(), StopTimeout: 30 * time.Millisecond, Remaining: func() int64 { return remaining.Add(-1) }}}
	_, cancel := p.beginStop()
	defer cancel()
	s.hears(`STOPPING=1\nEXTEND_TIMEOUT_USEC=1030000`)
	s.hears(`STOPPING=1\nEXTEND_TIMEOUT_USEC=1010000`)
}
