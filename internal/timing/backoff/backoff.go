// Package backoff computes the delays between repeated attempts.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Delay returns first, doubled once for each earlier retry, but at most limit.
// A negative number of retries counts as none.
func Delay(retries int, first, limit time.Duration) time.Duration {
	retries = max(retries, 0)
	if first > limit>>retries {
		return limit
	}
	return first << retries
}

// Next returns the delay that follows previous, for callers that do not count their retries.
// The delay after 0 is first.
func Next(previous, first, limit time.Duration) time.Duration {
	return min(max(first, Delay(1, previous, limit)), limit)
}

// Between returns a random delay in [low, high), or low if that range is empty.
// It keeps clients that failed together from retrying together.
func Between(low, high time.Duration) time.Duration {
	if high <= low {
		return low
	}
	return low + rand.N(high-low)
}
