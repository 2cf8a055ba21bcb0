package figures

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestOneSampleASecond has the recorder, guards and others ask in their own
// time: the loops are asked once for all.
func TestOneSampleASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		taker := New(Config{Proc: "testdata/proc", Blocks: "testdata/block", Node: func(context.Context, *Sample) { asked++ }})
		defer taker.Close()
		var readers sync.WaitGroup
		for i := range 4 {
			readers.Go(func() {
				time.Sleep(time.Duration(i) * 200 * time.Millisecond) // virtual
				for range 10 {
					if s := taker.Second(t.Context()); s.At.Unix() != time.Now().Unix() || taker.Last() != s {
						t.Errorf("at %s a sample of %s", time.Now(), s.At)
					}
					time.Sleep(time.Second)
				}
			})
		}
		readers.Wait()
		if asked != 10 {
			t.Errorf("asked %d times in 10 s", asked)
		}
		before := taker.Last()
		time.Sleep(time.Millisecond)
		if s := taker.Now(t.Context(), false); s == before || asked != 11 {
			t.Error("who asks for now is told what was")
		}
	})
}
