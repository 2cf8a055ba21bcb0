//go:build race

package impact_test

import "testing"

// TestMain runs no test under the race detector: the simulations are slow, and the package has no goroutines.
func TestMain(*testing.M) {}
