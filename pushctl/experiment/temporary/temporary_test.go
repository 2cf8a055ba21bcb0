package temporary

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// pushctl/e2e tests shadows that start.
func TestShadowThatFailsIsExplainedAndRemoved(t *testing.T) {
	f := func(script string, memory int64, want string) {
		t.Helper()
		program, tmp := filepath.Join(t.TempDir(), "pushd"), t.TempDir()
		t.Setenv("TMPDIR", tmp)
		if err := os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
		_, err := Start(t.Context(), program, memory, []Spec{{Name: "tried"}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		if left, _ := os.ReadDir(tmp); len(left) > 0 {
			t.Errorf("%v is left", left)
		}
	}
	f("echo bad knob >&2; exit 2", 0, `the temporary shadow "tried" exited (exit status 2) bad knob`)
	f("exec sleep 60", 1000, "exceeded its memory limit")
}
