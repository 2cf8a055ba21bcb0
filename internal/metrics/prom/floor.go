package prom

import (
	"maps"
	"sync"
)

// Floor remembers the highest value of each counter. A loop that does not
// answer in time is missing in the sums; Prometheus takes a counter that goes
// back for a restart and would count everything again. Two scrapes at once may
// also end in another order than they began. So a counter waits at its highest
// value until the sums have caught up.
//
// It also holds for the buckets of a histogram: they are cumulative, and of
// two growing rows the greater of each column is a growing row again. The zero
// value is ready; any goroutine may use it.
type Floor struct {
	mu        sync.Mutex
	most      map[string]float64 // by series, whose number is bounded
	inherited map[string]float64 // from Inherit until Continue
	offsets   map[string]float64 // what a previous process has counted and this one lacks
}

// AtLeast returns v with its offset, or what it returned for the series before if that was more.
func (f *Floor) AtLeast(series string, v float64) float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.most == nil {
		f.most = map[string]float64{}
	}
	v = max(v+f.offsets[series], f.most[series])
	f.most[series] = v
	return v
}

// Values returns the highest value of each series.
func (f *Floor) Values() map[string]float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.most)
}

// Inherit takes one of the Values of the process that this one replaces. The counter waits there until Continue.
func (f *Floor) Inherit(series string, v float64) {
	f.AtLeast(series, v)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inherited == nil {
		f.inherited = map[string]float64{}
	}
	f.inherited[series] = v
}

// Waiting reports whether inherited counters wait for Continue.
func (f *Floor) Waiting() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inherited != nil
}

// Continue lets the inherited counters grow again. own has this process's counts, of which an upgrade
// may have transferred all, some or nothing. Only the first call has an effect.
func (f *Floor) Continue(own map[string]float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inherited == nil {
		return
	}
	f.offsets = map[string]float64{}
	for series, v := range f.inherited {
		f.offsets[series] = max(0, v-own[series])
	}
	f.inherited = nil
}
