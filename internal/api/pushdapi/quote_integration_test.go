//go:build integration

package pushdapi

import (
	"os/exec"
	"testing"

	"pgregory.net/rapid"
)

// TestAShellReadsTheName: whatever the name, a shell takes it as one word.
func TestAShellReadsTheName(t *testing.T) {
	sh, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("no sh")
	}
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.StringMatching("[ -~]{0,12}").Draw(t, "name")
		out, err := exec.Command(sh, "-c", "printf %s "+Quote(name)).Output()
		if err != nil || string(out) != name {
			t.Fatalf("%q became %q, %v", name, out, err)
		}
	})
}
