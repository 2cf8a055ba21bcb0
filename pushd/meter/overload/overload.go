// Package overload decides when to refuse publishes: a [Budget] limits an application's work in progress, and a
// [Pipeline] the unread requests of a connection. Without a limit, an overloaded node spends all its time on work for
// callers that have given up. Package admission does the same for logins.
package overload

import "time"

const (
	// target is the wait in an overloaded queue.
	target = 250 * time.Millisecond
	// hold is how long an overload outlasts the last refusal, so that it covers the retries.
	hold = 5 * time.Second
)
