//go:build e2e

package e2e

import (
	"testing"
	"time"
)

// BenchmarkPresenceRoom reports how long the lists in a room of 1,000 members take to be right.
func BenchmarkPresenceRoom(b *testing.B) {
	for name, took := range presenceRoom(b, 1000) {
		if b.ReportMetric(took.Seconds(), "s/"+name); took > 10*time.Second {
			b.Errorf("after %s the lists took %v, want at most 10 s", name, took)
		}
	}
}
