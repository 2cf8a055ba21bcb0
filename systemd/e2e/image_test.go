//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func TestImageIsReproducible(t *testing.T) {
	t.Parallel()
	if _, err := sh(`cmp "$1" "$2"`, built(t, "image.tar"), built(t, "image-again.tar")); err != nil {
		t.Error(err)
	}
}

// TestImage starts the image as a careful cluster does: as nobody, without any
// capability, on a root that cannot be written. runsc brings a kernel of its own.
func TestImage(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("containers need root")
	}
	for _, program := range []string{"podman", "runc", "runsc"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; scripts/test-deps.sh does it", program)
		}
	}
	dir := t.TempDir()
	t.Cleanup(func() { releaseStore(t, dir) })
	(&engine{t: t, dir: dir}).podman("load", "--input="+built(t, "image.tar"))
	if err := os.WriteFile(filepath.Join(dir, "secret"), bytes.Repeat([]byte("s"), 32), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Run("runc", func(t *testing.T) { (&engine{t, dir, []string{"--runtime=runc"}}).serve() })
	t.Run("runsc", func(t *testing.T) {
		(&engine{t, dir, []string{"--runtime=runsc", "--runtime-flag=ignore-cgroups", "--runtime-flag=network=none", "--runtime-flag=platform=ptrace"}}).serve()
	})
}

// releaseStore unmounts podman's store. After a container has ended, a process of podman still cleans up in the
// background, and mounts the store again.
func releaseStore(t *testing.T, dir string) {
	usesStore := func(file string) bool {
		arguments, _ := os.ReadFile(file) // the process may be gone
		return bytes.Contains(arguments, []byte(dir+"/store"))
	}
	for end := time.Now().Add(patience); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		if processes, _ := filepath.Glob("/proc/[0-9]*/cmdline"); !slices.ContainsFunc(processes, usesStore) {
			for unix.Unmount(filepath.Join(dir, "store/overlay"), unix.MNT_DETACH) == nil { // it can be mounted twice
			}
			return
		}
	}
	t.Error("podman's processes have not ended")
}

// engine is podman with a store of its own.
type engine struct {
	t       *testing.T
	dir     string
	runtime []string
}

func (e *engine) command(args ...string) *exec.Cmd {
	global := []string{"--root=" + e.dir + "/store", "--runroot=" + e.dir + "/run", "--tmpdir=" + e.dir + "/tmp", "--cgroup-manager=cgroupfs"}
	return exec.Command("podman", append(append(global, e.runtime...), args...)...)
}

func (e *engine) podman(args ...string) string {
	e.t.Helper()
	out, err := e.command(args...).CombinedOutput()
	if err != nil {
		e.t.Fatalf("podman %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// serve has a container deliver a message, refuse an upgrade, and say goodbye to
// its client within the grace period.
func (e *engine) serve() {
	e.t.Cleanup(func() { e.podman("rm", "--force", "--volumes", "--time=0", "--ignore", "node") })
	e.podman("run", "--detach", "--name=node", "--network=none", "--read-only", "--read-only-tmpfs=false",
		"--cap-drop=all", "--security-opt=no-new-privileges", "--volume="+e.dir+"/secret:/secret:ro",
		"--ulimit=nofile=4096:4096", "--ulimit=nproc=1024:1024", // podman's own are more than every root may
		"localhost/pushfleet:0.10.0", "pushd", "--auth=jwt", "--auth-jwt-hs256-secret-file=/secret")
	if !testwait.For(patience).Every(100 * time.Millisecond).Reached(func() bool { return e.command("exec", "node", "pushctl", "stats").Run() == nil }) {
		e.t.Fatalf("the node never answers:\n%s", e.podman("logs", "node"))
	}
	if out, err := e.command("exec", "node", "pushctl", "upgrade").CombinedOutput(); err == nil || !strings.Contains(string(out), "replace the container") {
		e.t.Errorf("an upgrade of process 1: %v, %s", err, out)
	}
	token := strings.TrimSpace(e.podman("exec", "node", "pushctl", "token", "--sub=alice"))
	client := e.command("exec", "node", "pushctl", "listen", "--token="+token)
	r, w, err := os.Pipe()
	if err != nil {
		e.t.Fatal(err)
	}
	defer r.Close()
	client.Stdout, client.Stderr = w, w
	err = client.Start()
	w.Close()
	if err != nil {
		e.t.Fatal(err)
	}
	defer client.Wait()
	var said strings.Builder
	for lines := bufio.NewScanner(r); lines.Scan(); {
		switch line := lines.Text(); {
		case strings.Contains(line, "  hello  conn "):
			e.podman("exec", "node", "pushctl", "send", "alice", "hi")
		case strings.Contains(line, `"hi"`):
			e.podman("stop", "--time=30", "node") // the client ends with it
		}
		said.WriteString(lines.Text() + "\n")
	}
	if !strings.Contains(said.String(), "closed with 1012 drain") {
		e.t.Errorf("the client was not told to come back:\n%s", said.String())
	}
	if code := strings.TrimSpace(e.podman("inspect", "--format={{.State.ExitCode}}", "node")); code != "0" {
		e.t.Errorf("the node ended with %s, want 0:\n%s", code, e.podman("logs", "node"))
	}
}
