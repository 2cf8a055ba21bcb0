package testprogram

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Build returns the path of an up-to-date program that "go build" makes from args. Tests must not change the file.
//
// The program is kept under its name in the checkout's folder bin/test, so all tests together link it only once.
// Each name must always be used with the same arguments.
func Build(t testing.TB, name string, args ...string) string {
	t.Helper()
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal("go env GOMOD: ", err)
	}
	path := filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), "bin", "test", name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	// Several test packages run at once.
	lock, err := os.Create(path + ".lock")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("lock %s: %v", lock.Name(), err)
	}
	cmd := exec.Command("go", append([]string{"build", "-trimpath", "-o", path}, args...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // as in "make build", whose compiled packages it reuses
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", name, err, out)
	}
	return path
}
