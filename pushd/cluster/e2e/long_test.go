//go:build long

package e2e

import (
	"testing"
	"time"
)

// TestFaultsOutlastTheLongTimeouts has each kind of node failure outlast the two timeouts that TestFleet reaches
// only by chance, and only in a long run.
func TestFaultsOutlastTheLongTimeouts(t *testing.T) {
	underDefaultTimeouts(t, func(c *crowd, check *publisher) {
		number := 0
		for _, timeout := range []time.Duration{isolationTimeout, resendTimeout} {
			for _, kind := range []string{"kill", "pause", "unplug"} {
				length := timeout * 12 / 10
				c.runRound(t, check, number, round{faults: []fault{{kind: kind, node: number % 3, to: length}}, changeAt: length / 2})
				number++
			}
		}
	})
}
