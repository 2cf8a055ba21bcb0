//go:build long

package impact

import (
	"testing"
	"time"
)

func TestManyCrowds(t *testing.T) {
	for seed := range uint64(12) {
		expectHealthy(t, seed, 1105, time.Hour)
		expectCohortsNamed(t, seed)
	}
	expectHealthy(t, 0, 20_000, 10*time.Minute)
}
