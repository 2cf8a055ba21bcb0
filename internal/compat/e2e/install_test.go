//go:build e2e

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestGoInstall checks "go install PROGRAM@COMMIT" with a local mirror. With -n, Go downloads the module, checks its
// go.mod, and finds every package and embedded file. It does not compile, which "make build" has done.
func TestGoInstall(t *testing.T) {
	const module = "github.com/pushfleet/pushfleet"
	output := func(name string, args ...string) string {
		t.Helper()
		out, err := exec.Command(name, args...).Output()
		if err != nil {
			t.Fatalf("%s %v: %v", name, args, err)
		}
		return strings.TrimSpace(string(out))
	}
	dir := t.TempDir()
	mirror, programs := filepath.Join(dir, "mirror.git"), filepath.Join(dir, "bin")
	if err := command("../../..", "git", "clone", "--quiet", "--bare", ".", mirror); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"GOBIN": programs, "GOPRIVATE": module, "GOFLAGS": output("go", "env", "GOFLAGS") + " -modcacherw -trimpath", "GOMODCACHE": filepath.Join(dir, "mod"),
		// What the module needs is here already.
		"GOPROXY": "file://" + output("go", "env", "GOMODCACHE") + "/cache/download", "GONOSUMDB": "*",
		"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "url." + mirror + ".insteadOf", "GIT_CONFIG_VALUE_0": "https://" + module,
	} {
		t.Setenv(name, value)
	}
	at := "@" + output("git", "rev-parse", "HEAD")
	out, err := exec.Command("go", "-C", dir, "install", "-n", module+"/pushd"+at, module+"/pushctl"+at, module+"/keeper"+at).CombinedOutput()
	if err != nil {
		t.Fatalf("go install: %v\n%s", err, out[max(0, len(out)-2000):])
	}
	for _, name := range []string{"pushd", "pushctl", "keeper"} {
		if !strings.Contains(string(out), filepath.Join(programs, name)) {
			t.Errorf("go install would not write %s", name)
		}
	}
}
