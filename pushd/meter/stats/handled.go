package stats

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// An element of Columns.Handling has four numbers of 16 bits: the mean time from publish to handled for each window, as
// the upper half of a float32, and then the time of the last receipt in units of 1,024 ms. It is 0 before the first
// receipt, so the column takes no memory for other clients. The means do not fade, because receipts are rare.
const stampShift = 48

// AddHandled adds the time from publish to handled that a receipt has shown. now is the ms clock.
func (c *Columns) AddHandled(slot uint32, seconds float64, now uint32) {
	old, stamp := c.Handling[slot].Load(), uint16(now>>10)
	elapsed := float64(max(1, stamp-uint16(old>>stampShift)))
	packed := uint64(stamp) << stampShift
	for i, mean := range unpackHandled(old) {
		weight := 1.0
		if old != 0 {
			weight = min(1, elapsed/decay.Tau(i))
		}
		rounded := (math.Float32bits(float32(mean+weight*(seconds-mean))) + 1<<15) >> 16
		packed |= uint64(rounded) << (16 * i)
	}
	c.Handling[slot].Store(packed)
}

// Handled returns a connection's mean time from publish to handled in each window, in seconds, or zeros.
func (c *Columns) Handled(slot uint32) [3]float64 {
	if c.Handling == nil {
		return [3]float64{}
	}
	return unpackHandled(c.Handling[slot].Load())
}

// ClearHandled forgets the receipts of a connection.
func (c *Columns) ClearHandled(slot uint32) {
	if c.Handling[slot].Load() != 0 {
		c.Handling[slot].Store(0)
	}
}

func unpackHandled(packed uint64) (means [3]float64) {
	for i := range means {
		means[i] = float64(math.Float32frombits(uint32(packed>>(16*i)) << 16))
	}
	return means
}

// scanHandled ranks by the time from publish to handled.
func (s *Scanner) scanHandled(src uint32, c *Columns) {
	blocks(c.Used.Load(), func(from, to uint32) {
		for slot := from; slot < to; slot++ {
			if score := floatScore(c.Handled(slot)[s.win]); score > s.rank.threshold() {
				s.offer(entry{score: score, src: src, slot: slot, win: c.window(slot)})
			}
		}
	})
}
