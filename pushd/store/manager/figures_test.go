package manager

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedReadDoesNotHoldUpSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r slowRead[int]
		disk := make(chan int, 2)
		f := func(want int, age, wait time.Duration) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			begin := time.Now()
			if got, gotAge := r.start(func() int { return <-disk })(ctx); got != want || gotAge != age || time.Since(begin) != wait {
				t.Errorf("got %d, %s old, after %s; want %d, %s old, after %s", got, gotAge, time.Since(begin), want, age, wait)
			}
		}
		disk <- 1
		f(1, 0, 0)
		f(1, time.Second, time.Second)
		f(1, time.Second, 0)
		disk <- 2
		synctest.Wait()
		f(2, 2*time.Second, time.Second)
		disk <- 3
		disk <- 4
		synctest.Wait()
		f(4, 0, 0)
	})
}
