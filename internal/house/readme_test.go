package house

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestReadmeStaysShort checks the README's size, and that its first screen says how to run and test the project.
func TestReadmeStaysShort(t *testing.T) {
	const maxBytes, screenLines = 7000, 25
	text, err := os.ReadFile(filepath.Join(findRoot(t), "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	if len(text) >= maxBytes {
		t.Errorf("README.md has %d bytes, and must stay under %d; move details to docs/", len(text), maxBytes)
	}
	lines := strings.Split(string(text), "\n")
	screen := strings.Join(lines[:min(len(lines), screenLines)], "\n")
	for _, want := range []string{"pushfleet is", "make run", "make test"} {
		if !strings.Contains(screen, want) {
			t.Errorf("the first %d lines of README.md do not contain %q", screenLines, want)
		}
	}
}
