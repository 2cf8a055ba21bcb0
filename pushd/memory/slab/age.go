package slab

import (
	"math/bits"
	"time"
)

// Age is a duration in 16 bits: microseconds, with an exponent of 5 bits. It is at most 0.1 % short.
type Age uint16

const ageMantissaBits = 11

// AgeOf returns the largest Age that does not exceed d.
func AgeOf(d time.Duration) Age {
	micros := min(uint64(max(0, d)/time.Microsecond), (1<<ageMantissaBits-1)<<31)
	shift := max(0, bits.Len64(micros)-ageMantissaBits)
	return Age(uint64(shift)<<ageMantissaBits | micros>>shift)
}

// Duration is the inverse of AgeOf.
func (a Age) Duration() time.Duration {
	return time.Duration(a&(1<<ageMantissaBits-1)) << (a >> ageMantissaBits) * time.Microsecond
}
