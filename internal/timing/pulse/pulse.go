// Package pulse schedules the periodic work of a process at common instants. Waking an idle Go process costs
// more than most of that work, so tasks whose periods are multiples of each other should share a wake-up.
package pulse

import "time"

// origin differs between processes, so the nodes of a fleet do not all wake together.
var origin = time.Now()

// Until returns the time until the age of the process is the next multiple of period. The result is positive
// and at most period. In the virtual time of a test, it is always period.
func Until(period time.Duration) time.Duration { return until(time.Since(origin), period) }

func until(age, period time.Duration) time.Duration { return period - max(age, 0)%period }

// After returns a channel that receives once, after Until(period).
func After(period time.Duration) <-chan time.Time { return time.After(Until(period)) }
