// Package testlan runs built programs on hosts of their own, for tests of what
// happens between machines: each host is a network namespace on a switch whose
// cables can be cut, and may have a small disk that can be full. It needs root and
// iproute2; elsewhere the tests skip and say so.
package testlan

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// insideEnv is set in the process that has namespaces of its own, binEnv holds the
// folder of the built programs there.
const (
	insideEnv = "TESTLAN_INSIDE"
	binEnv    = "BIN"
)

// Program is the file of one of our programs, for tests that Main runs.
func Program(name string) string { return filepath.Join(os.Getenv(binEnv), name) }

// Main runs each test of a package in a process with its own namespaces, as many at once as the flag -parallel
// allows, and returns the exit code. It builds the programs unless BIN names a folder that has them.
func Main(m *testing.M) int {
	flag.Parse()
	if os.Getenv(insideEnv) != "" {
		if err := prepare(); err != nil {
			fmt.Fprintln(os.Stderr, "testlan:", err)
			return 1
		}
		return m.Run()
	}
	if why := impossible(); why != "" {
		fmt.Println("testlan: skipped:", why)
		return 0
	}
	bin := os.Getenv(binEnv)
	if !complete(bin) {
		dir, err := os.MkdirTemp("", "testlan")
		if err != nil {
			fmt.Fprintln(os.Stderr, "testlan:", err)
			return 1
		}
		defer os.RemoveAll(dir)
		if err := build(dir); err != nil {
			fmt.Fprintln(os.Stderr, "testlan:", err)
			return 1
		}
		bin = dir
	}
	return runIsolated(bin)
}

// impossible says why there can be no hosts here, "" if there can.
func impossible() string {
	if os.Geteuid() != 0 {
		return "network namespaces need root"
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return "ip is not installed; scripts/test-deps.sh installs iproute2"
	}
	try := exec.Command("true")
	try.SysProcAttr = apart()
	if err := try.Run(); err != nil {
		return "the kernel gives no network namespace here: " + err.Error()
	}
	return ""
}

// complete tells whether a folder holds all programs that are tested.
func complete(dir string) bool {
	for _, name := range []string{"keeper", "pushd", "pushctl"} {
		if _, err := os.Stat(filepath.Join(dir, name)); dir == "" || err != nil {
			return false
		}
	}
	return true
}

// build makes the programs as "make build" does, without cgo.
func build(dir string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-o", dir+"/", "github.com/pushfleet/pushfleet/keeper", "github.com/pushfleet/pushfleet/pushd", "github.com/pushfleet/pushfleet/pushctl")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// apart gives a process its own network and mounts, which end with the last
// process in them: nothing is left behind, however the tests end.
func apart() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
}

// prepare makes the place for named namespaces, which others do not see.
func prepare() error {
	// Each process on a host has mounts of its own, in which ours end too.
	if err := syscall.Mount("", "/", "", syscall.MS_SHARED|syscall.MS_REC, ""); err != nil {
		return fmt.Errorf("share mounts: %w", err)
	}
	if err := os.MkdirAll(netns, 0o755); err != nil {
		return err
	}
	if err := syscall.Mount("tmpfs", netns, "tmpfs", 0, ""); err != nil {
		return fmt.Errorf("mount %s: %w", netns, err)
	}
	return ipDo("link", "set", "lo", "up")
}
