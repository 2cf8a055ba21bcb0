package decay

import (
	"math"
	"sync/atomic"
	"unsafe"
)

// Service is how well one connection was served lately: 24 bytes, no pointers. It belongs to a Windows, whose clock
// and rate of written messages it shares. The zero value is empty. One goroutine writes it, and any may call Load.
type Service struct {
	Age  [3]float32 // mean seconds from the publish to the client; each message has the weight that it has in Windows.Out
	Lost [3]float32 // messages per second that were owed and will not arrive
}

// Add counts out written messages whose ages add up to ageSum seconds, and lost messages. Call it before w.Add for
// the same instant.
func (s *Service) Add(w *Windows, now, out uint32, ageSum float64, lost uint32) {
	kept := factors(gap(now, w.At))
	if out > 0 {
		for i, tau := range taus {
			earlier := float64(w.Out[i]) * kept[i] * tau
			s.Age[i] = float32((earlier*float64(s.Age[i]) + ageSum) / (earlier + float64(out)))
		}
	}
	if lost == 0 && s.Lost[2] == 0 {
		return
	}
	noise := w.noise(now)
	for i, tau := range taus {
		s.Lost[i] = round(float64(s.Lost[i])*kept[i]+float64(lost)/tau, noise*mix0)
	}
}

// Load copies s while its owner may be writing it.
func (s *Service) Load() (c Service) {
	for i := range taus {
		c.Age[i], c.Lost[i] = loadFloat(&s.Age[i]), loadFloat(&s.Lost[i])
	}
	return c
}

// LatestAge returns the age of the connection's latest messages, or their mean age in window i if that is higher.
// The mean covers a connection that gets late and timely messages by turns. Safe while the owner writes.
func (s *Service) LatestAge(i int) float64 {
	return float64(max(loadFloat(&s.Age[0]), loadFloat(&s.Age[i])))
}

// LostRate returns the rate of window i as of now, without correction for age. Safe while the owner writes.
func (s *Service) LostRate(w *Windows, i int, now uint32) float64 {
	lost := float64(loadFloat(&s.Lost[i]))
	if lost == 0 {
		return 0
	}
	return lost * factors(gap(now, atomic.LoadUint32(&w.At)))[i]
}

// Recent reports whether anything was counted within three horizons of window i. Older ages say nothing about the
// present. Safe while the owner writes.
func (w *Windows) Recent(i int, now uint32) bool {
	return float64(gap(now, atomic.LoadUint32(&w.At))) <= 3000*taus[i]
}

// Fill returns the weight that window i has had time to collect in a connection of that age. See Windows.Snapshot.
func Fill(i int, ageMs uint32) float64 {
	if ageMs == AgeUnknown {
		return 1
	}
	return -math.Expm1(-float64(max(ageMs, 1)) / 1000 / taus[i])
}

func loadFloat(f *float32) float32 {
	return math.Float32frombits(atomic.LoadUint32((*uint32)(unsafe.Pointer(f))))
}
