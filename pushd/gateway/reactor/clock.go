package reactor

import (
	"time"

	"golang.org/x/sys/unix"
)

// Clock counts nanoseconds on the monotonic clock. It begins at one second, so
// that no reading is ever 0 and 0 can mean "never" in records.
type Clock struct{ base time.Time }

// NewClock starts a clock.
func NewClock() *Clock { return &Clock{base: time.Now().Add(-time.Second)} }

// Now returns the reading in ns.
func (c *Clock) Now() int64 { return int64(time.Since(c.base)) }

// MS turns a reading into the wrapping millisecond clock of records.
func MS(ns int64) uint32 { return uint32(uint64(ns) / 1e6) }

// Wall returns the wall-clock time of a reading.
func (c *Clock) Wall(ns int64) time.Time { return c.base.Add(time.Duration(ns)).Round(0) }

// Reading is what a clock shows at one moment of the machine's monotonic clock, by
// which another process can go on with it.
type Reading struct{ Now, Mono int64 }

// Read takes a Reading.
func (c *Clock) Read() Reading {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // it exists
	return Reading{c.Now(), ts.Nano()}
}

// ResumeClock goes on with the clock that gave a Reading.
func ResumeClock(r Reading) *Clock {
	c := NewClock()
	now := c.Read()
	c.base = c.base.Add(time.Duration(now.Now - r.Now - (now.Mono - r.Mono)))
	return c
}
