package msglog

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestWritesSlowDownWhileTheHeapIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWriter(&streams.Client{Config: streams.Config{Knobs: streams.NewKnobs(knob.NewRegistry())}}, WriterConfig{})
		// f offers 200 writes within 2 s.
		f := func(live, limit uint64, size, want int) {
			t.Helper()
			w.pacer.heap = func() (_, _ uint64) { return live, limit }
			m, got := &store.Write{To: []byte("ann"), Data: make([]byte, size)}, 0
			for range 200 {
				time.Sleep(10 * time.Millisecond)
				if w.Write(m) {
					got++
				}
			}
			if got != want {
				t.Errorf("heap %d of %d: accepted %d writes of %d bytes, want %d", live, limit, got, size, want)
			}
		}
		f(1<<40, math.MaxInt64, 32<<10, 200)
		f(25<<20, 32<<20, 32<<10, 71) // 1 MiB/s and the burst
		f(25<<20, 32<<20, 100, 200)
		f(25<<20, 32<<20, 1<<20, 2) // larger than the burst
		f(24<<20, 32<<20, 32<<10, 200)
		f(36<<20, 32<<20, 32<<10, 35) // half the rate
		f(1<<30, 32<<20, 32<<10, 4)   // the lowest rate
		var figures pushdapi.Inbox
		if w.Report(&figures); figures.Paced != 71+200+2+35+4 {
			t.Errorf("%d writes count as paced", figures.Paced)
		}
	})
}
