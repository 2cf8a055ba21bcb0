package testmachine

import "testing"

// Size returns the size of a test that is too slow for the race detector. With -short it returns the smaller size,
// and the test ends as skipped unless it fails. "make test RACE=1" then runs the full size without the race detector.
func Size(t testing.TB, full, short int) int {
	if !testing.Short() {
		return full
	}
	t.Cleanup(func() { t.Skip("ran only at a reduced size") })
	return short
}
