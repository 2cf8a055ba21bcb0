//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestWakeExample runs the test of examples/wake, which starts its own node and stand-ins for the push services.
func TestWakeExample(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), tool(t, "node"), "--test-reporter=spec", "test/wake.test.mjs")
	cmd.Dir = "../../examples/wake"
	if _, err := os.Stat(filepath.Join(cmd.Dir, "node_modules", "web-push")); err != nil {
		t.Skip("no npm modules in examples/wake; scripts/test-deps.sh installs them")
	}
	pushd, err := filepath.Abs(filepath.Join(bin, "pushd"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Env = append(os.Environ(), "PUSHD="+pushd)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
