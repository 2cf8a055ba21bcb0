package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// TestGoInstall installs the programs as people do who have only their address,
// from a mirror that git is told of, and starts them.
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
	unoptimized := "-gcflags=" + module + "/...=-N -l" // compiles faster
	if err := command(dir, "go", "install", unoptimized, module+"/pushd"+at, module+"/pushctl"+at); err != nil {
		t.Fatal(err)
	}
	n := testprogram.Start(t, programs, "")
	if out, err := n.Ctl(programs, "stats"); err != nil || !strings.Contains(out, "gw-1") {
		t.Errorf("pushctl stats: %v\n%s", err, out)
	}
}
