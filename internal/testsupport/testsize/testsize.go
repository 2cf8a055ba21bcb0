// Package testsize keeps expensive tests short for everyday runs and for the race detector.
package testsize

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Pick returns full if the variable FULL is set, as it is in CI, and otherwise reduced. Under the race detector it
// always returns reduced. Call it inside a test, so that Go caches the results of the two sizes separately.
func Pick[T any](full, reduced T) T {
	if race || os.Getenv("FULL") == "" {
		return reduced
	}
	return full
}

// SkipUnderRace is for a test of the first tier that counts allocations, or computes for a long time without
// sharing data between goroutines. "make test" still runs the test.
func SkipUnderRace(t testing.TB) {
	t.Helper()
	if race {
		t.Skip("runs only without the race detector")
	}
}

// Seeds returns the number of seeds of a simulator in the long tier: the variable SEEDS, or 100,000.
func Seeds(t testing.TB) uint64 {
	t.Helper()
	seeds, err := strconv.ParseUint(cmp.Or(os.Getenv("SEEDS"), "100000"), 10, 64)
	if err != nil {
		t.Fatalf("SEEDS: %v", err)
	}
	return seeds
}

// Seed returns and logs the seed of a randomized test. It reads the variable RAPID_SEED as the library rapid does: the
// seed is random if that is 0 or not set.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "0"), 0, 64)
	if err != nil {
		t.Fatalf("RAPID_SEED: %v", err)
	}
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("RAPID_SEED=%d", seed)
	return seed
}

// Set changes a size, such as the value of a flag, until the end of a test that does not run in parallel.
func Set[T any](t testing.TB, size *T, value T) {
	before := *size
	*size = value
	t.Cleanup(func() { *size = before })
}
