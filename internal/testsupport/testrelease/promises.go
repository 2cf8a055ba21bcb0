package testrelease

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Promises returns the lines of a list of the last release, such as go.txt, without the intended breaks. testdata is
// the path of internal/compat/testdata.
func Promises(t testing.TB, testdata, list string) []string {
	t.Helper()
	lines := func(name string) []string {
		text, err := os.ReadFile(filepath.Join(testdata, name))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSpace(string(text)), "\n")
	}
	breaks := lines("breaks.txt")
	return slices.DeleteFunc(lines(filepath.Join(Latest, list)), func(line string) bool { return slices.Contains(breaks, line) })
}
