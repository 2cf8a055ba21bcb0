package link

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The reader of a connection handles frames itself. When it has to wait, the link must still hear the peer.
func TestLinkStaysUpWhileItsReaderWaitsInTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var links [2]*Link
		var taken, lost atomic.Int32
		sockets, proceed := [2]chan []byte{make(chan []byte, 1000), make(chan []byte, 1000)}, make(chan struct{})
		for i := range links {
			links[i] = New(Config{
				Send:   func(frame []byte) error { sockets[1-i] <- slices.Clone(frame); return nil },
				Prompt: func() bool { return true },
				Take: func(_ uint32, records Records) bool {
					if i == 0 {
						<-proceed
					}
					for _, ok := records.Next(); ok; _, ok = records.Next() {
						taken.Add(1)
					}
					return true
				},
				Lost: func(time.Duration) { lost.Add(1) }, Up: func() {},
				Silence: func() time.Duration { return usualSilence }, Bytes: func() int64 { return 1 << 20 },
			})
			var read func()
			read = func() {
				for frame := range sockets[i] {
					if links[i].ReceiveAndTake(frame, read) {
						return
					}
				}
			}
			go read()
			links[i].Start()
		}
		const rounds = 10
		for range rounds {
			<-time.After(time.Second)
			for _, l := range links {
				if due, err := l.Queue([]byte("record"), true); err != nil {
					t.Fatal(err)
				} else if due {
					l.Flush()
				}
			}
		}
		synctest.Wait()
		if taken.Load() != rounds {
			t.Errorf("the side that does not wait has taken %d records", taken.Load())
		}
		close(proceed)
		synctest.Wait()
		if taken.Load() != 2*rounds || lost.Load() != 0 {
			t.Errorf("%d records were taken, and %d links failed", taken.Load(), lost.Load())
		}
		for _, l := range links {
			l.Close(t.Context(), false)
		}
		close(sockets[0])
		close(sockets[1])
	})
}
