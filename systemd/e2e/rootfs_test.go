//go:build e2e

// Package e2e installs the package on a real systemd, in a container that the
// test makes, and holds its units to what they promise.
package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// needs skips the test where no container can be made.
func needs(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("containers need root")
	}
	for _, program := range []string{"systemd-nspawn", "nsenter", "dpkg-deb"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed: apt-get install systemd-container util-linux", program)
		}
	}
}

// prepared returns the absolute path of a file that scripts/test-prepare-systemd.sh makes, or skips the test.
func prepared(t testing.TB, path ...string) string {
	t.Helper()
	file, err := filepath.Abs(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Skipf("%v: run scripts/test-prepare-systemd.sh", err)
	}
	return file
}

// built returns a package or an image of this checkout.
func built(t testing.TB, name string) string {
	t.Helper()
	return prepared(t, "../../dist/e2e", name)
}

// cached returns a file that does not depend on this checkout.
func cached(t testing.TB, name string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	return prepared(t, cache, "pushfleet", name)
}

// needsRelease skips the test unless containers have the package /srv/VERSION.deb.
func needsRelease(t testing.TB, version string) {
	t.Helper()
	cached(t, "packages/"+version+".deb")
}

// tail returns the last lines of a text.
func tail(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// sh runs a script on this machine and returns what it prints.
func sh(script string, args ...string) (string, error) {
	out, err := exec.Command("sh", append([]string{"-euc", script, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}
