package build

import "fmt"

// CanLink reports whether nodes of two versions can run in one fleet. Release 0.2.0 links to releases
// up to 0.3.0. A version of another form is assumed to link.
func CanLink(a, b string) bool {
	x, y := release(a), release(b)
	return min(x, y) != 2 || max(x, y) <= 3
}

// Precedes reports whether version a belongs to an earlier release than b. It is false for a version of another form.
func Precedes(a, b string) bool { return release(a) != 0 && release(a) < release(b) }

// release returns 1000 times the major number plus the minor number, or 0.
func release(version string) int {
	var major, minor int
	for _, format := range []string{"%d.%d", "v%d.%d"} {
		_, err := fmt.Sscanf(version, format, &major, &minor)
		if err == nil {
			return 1000*major + minor
		}
	}
	return 0
}
