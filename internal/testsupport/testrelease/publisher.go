package testrelease

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Publisher returns an ES module with the JavaScript publisher of a commit, or of the working tree if commit is empty.
// The test is skipped without the modules of clients/js.
func Publisher(t testing.TB, commit string) string {
	t.Helper()
	run := func(dir, program string, args ...string) string {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	top, dir := run(".", "git", "rev-parse", "--show-toplevel"), t.TempDir()
	esbuild := filepath.Join(top, "clients/js/node_modules/.bin/esbuild")
	if _, err := os.Stat(esbuild); err != nil {
		t.Skipf("%v: run make modules", err)
	}
	source := top
	if commit != "" {
		source = dir
		run(top, "git", "archive", "-o", filepath.Join(dir, "source.tar"), commit, "clients/js/src")
		run(dir, "tar", "-xf", "source.tar")
	}
	module := filepath.Join(dir, "publish.mjs")
	run(source, esbuild, "clients/js/src/publish.ts", "--bundle", "--format=esm", "--tsconfig-raw={}", "--outfile="+module)
	return module
}
