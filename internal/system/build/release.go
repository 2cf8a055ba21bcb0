package build

import (
	"errors"
	"fmt"
	"strings"
)

// Oldest is the oldest release whose programs work with this one, in a fleet, in a live upgrade or through pushctl.
// Stored data has no such limit.
const Oldest = "0.9.0"

// ErrTooOld is part of every refusal of an older program.
var ErrTooOld = errors.New("older than release " + Oldest)

// TooOld returns the refusal of an older program. who names the program, as in "the node gw-1".
func TooOld(who string) error {
	return fmt.Errorf("%s is %w: upgrade it to %s first, or stop the whole fleet and start it with this release", who, ErrTooOld, Oldest)
}

// Check returns TooOld for a version before Oldest. A development build counts as its release, and a version of
// another form, which a custom build may have, passes.
func Check(who, version string) error {
	if !Precedes(version, Oldest) {
		return nil
	}
	return TooOld(fmt.Sprintf("%s (%s)", who, strings.Fields(version)[0]))
}

// IsOldest reports whether a version belongs to the release Oldest.
func IsOldest(version string) bool { return release(version) == release(Oldest) }

// Precedes reports whether version a belongs to an earlier release than b. It is false for a version of another form.
func Precedes(a, b string) bool { return release(a) != 0 && release(a) < release(b) }

// release returns 1000 times the major number plus the minor number, or 0.
func release(version string) int {
	var major, minor int
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor); err != nil {
		return 0
	}
	return 1000*major + minor
}
