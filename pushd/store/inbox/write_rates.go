package inbox

import (
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// writeRates keeps the decayed rates and level of the writes that wait for the store.
type writeRates struct {
	began time.Time

	mu      sync.Mutex
	waiting int32 // -1 for a moment if a write ends before its beginning is counted
	windows decay.Windows
}

func (r *writeRates) add(now time.Time, in, out uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.waiting
	r.waiting += int32(in) - int32(out)
	r.windows.Add(uint32(now.Sub(r.began).Milliseconds()), in, out, 0, uint32(max(0, before)), uint32(max(0, r.waiting)))
}

func (r *writeRates) read(f *pushdapi.Inbox) {
	r.add(time.Now(), 0, 0)
	r.mu.Lock()
	defer r.mu.Unlock()
	of := func(v [3]float32) pushdapi.Windows {
		return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
	}
	f.In, f.Out, f.Level, f.Peak = of(r.windows.In), of(r.windows.Out), of(r.windows.Level), of(r.windows.Peak)
}
