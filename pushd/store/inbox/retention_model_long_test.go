//go:build integration && long

package inbox_test

import (
	"fmt"
	"testing"
)

// These runs are long enough for messages to expire.
func TestRetentionModelWithExpiry(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { testRetentionModel(t, 100+seed, 3, true) })
	}
}
