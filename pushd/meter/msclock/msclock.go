// Package msclock compares readings of a node's 32-bit millisecond clock, which wraps after 49 days.
package msclock

// aheadMax is how far a reading can be ahead of the reading that a goroutine uses as the present.
const aheadMax = 60_000

// Since returns the milliseconds from then to now. Another goroutine can store a later reading after the
// caller has read now. Such a reading has the age 0, where a plain subtraction would give 49 days.
func Since(now, then uint32) uint32 {
	if then-now <= aheadMax {
		return 0
	}
	return now - then
}
