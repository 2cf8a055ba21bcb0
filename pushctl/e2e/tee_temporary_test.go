//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestTemporaryShadowsAreBoundedAndRemoved(t *testing.T) {
	t.Parallel()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // under nohup, pushctl would inherit that it is ignored
	f := func(name, pushd string, signal syscall.Signal, wantCode int) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from := production(t, nodeOptions{pushd: pushd, flags: []string{"--app", "shop"},
				knobs: []string{"conns.max=190", "stats.closed_max=99", "app.shop.conns_max=7", "dedup.entries_max=8192"}})
			from.crowd(t, "u-", 10, "fast", "ws")
			c := begin(t, "tee", "run", "--from", from.admin, "--set", "dedup.entries_max=4096", "--set", "user.sessions_max=5", "--report", "none")
			eventually(t, "the experiment measures", func() bool { return strings.Contains(c.out.String(), "A/B ") || !c.Running() })
			sockets, _ := filepath.Glob(filepath.Join(c.tmp, "*", "*.sock"))
			if len(sockets) != 2 || !strings.Contains(c.out.String(), "this machine also runs production") {
				t.Fatalf("sockets %q:\n%s%s", sockets, c.out.String(), c.err.String())
			}
			if noted := strings.Contains(c.out.String(), "the temporary shadows run pushd"); noted != (pushd != "") {
				t.Errorf("the output notes another version: %t\n%s", noted, c.out.String())
			}
			control := inspectShadow(t, sockets[0], "190 99 7 8192 64")
			tried := inspectShadow(t, sockets[1], "190 99 7 4096 5")
			if err := c.Cmd.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			if code := c.wait(t, patience); code != wantCode {
				t.Errorf("exit %d:\n%s%s", code, c.out.String(), c.err.String())
			}
			eventually(t, "the shadows, their files and the tee are gone", func() bool {
				left, _ := os.ReadDir(c.tmp)
				return len(left) == 0 && hasExited(control) && hasExited(tried) && !from.tap(t).Active
			})
		})
	}
	f("killed", "", syscall.SIGKILL, -1)
	f("the terminal is closed", "", syscall.SIGHUP, 3)
	f("interrupted, with production on the last release", filepath.Join(testrelease.Programs(t, testrelease.Latest), "pushd"), syscall.SIGINT, 3)
}

// inspectShadow checks the knobs and limits of a temporary shadow, and returns its process ID.
func inspectShadow(t *testing.T, socket, wantKnobs string) int {
	t.Helper()
	node := pushdapi.New(socket, pushdapi.Options{Timeout: patience})
	defer node.Close()
	var values []string
	for _, name := range []string{"conns.max", "stats.closed_max", "app.shop.conns_max", "dedup.entries_max", "user.sessions_max"} {
		k, err := node.Knob(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, k.Value)
	}
	v, err := node.Version(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var cpus unix.CPUSet
	err = unix.SchedGetaffinity(v.Place.PID, &cpus)
	if got := strings.Join(values, " "); got != wantKnobs || err != nil || cpus.Count() != max(runtime.NumCPU()/2, 1) {
		t.Errorf("%s has the knobs %s, want %s; it may use %d cores (%v)", v.Node, got, wantKnobs, cpus.Count(), err)
	}
	return v.Place.PID
}

func hasExited(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(stat), ") Z ")
}
