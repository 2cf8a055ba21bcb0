package handover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A program that takes over is known wherever in it that stands.
func TestTakesOver(t *testing.T) {
	const piece = 128 << 10
	for _, c := range []struct {
		before int
		word   string
		want   bool
	}{
		{0, Variable, true},
		{piece - 1, Variable, true},
		{2*piece - len(Variable) + 1, Variable, true},
		{3*piece + 5, Variable, true},
		{piece - 1, Variable[:len(Variable)-1], false},
		{5, "", false},
	} {
		file := filepath.Join(t.TempDir(), "program")
		if err := os.WriteFile(file, []byte(strings.Repeat("P", c.before)+c.word), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := takesOver(file); got != c.want || err != nil {
			t.Errorf("%q behind %d bytes: %t, %v", c.word, c.before, got, err)
		}
	}
}
