//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// script writes a shell script, which gets the flags of pushd as its arguments.
func script(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "start")
	syscall.ForkLock.RLock() // a child of another test must not inherit the file open for writing
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// firstChild is the oldest child of a single-threaded process.
func firstChild(t *testing.T, parent int) (pid int) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", parent, parent))
	if err == nil {
		_, err = fmt.Sscan(string(text), &pid)
	}
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// A shell as process 1 ends with its child, as tini does, and takes the namespace with it.
func TestUpgradeUnderInit(t *testing.T) {
	t.Parallel()
	p := serving(t, launchAt(t, script(t, fmt.Sprintf(`exec %s --map-root-user --pid --fork --kill-child --mount-proc sh -c '"$0" "$@"; exit $?' %s "$@"`,
		tool(t, "unshare"), filepath.Join(bin, "pushd"))), "--loops", "1"))
	first := firstChild(t, firstChild(t, p.Cmd.Process.Pid))
	p.heir = first // where an init sends its signals
	f := startTraffic(t, p, 10, 100)
	for range 2 {
		if _, err := p.API.Upgrade(t.Context(), func(string) {}); err != nil {
			t.Fatalf("%v\n%s", err, p.text())
		}
		eventually(t, "the first process becomes the supervisor", func() bool {
			env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", first))
			return strings.Contains(string(env), "PUSHD_SUPERVISOR=") || !p.Running()
		}, p.text)
	}
	before := f.delivered.Load()
	eventually(t, "traffic continues", func() bool { return f.delivered.Load() > before || f.failed.Load() != nil })
	f.wantWhole(t)
	p.stop()
	if !strings.Contains(p.text(), `"msg":"draining"`) {
		t.Errorf("SIGTERM to the first process did not stop the node:\n%s", p.text())
	}
}

func TestStopDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	var p *process
	eventually(t, "SIGTERM arrives during an upgrade", func() bool {
		p = startPushd(t, "--loops", "1", "--knob", "drain.window=0s")
		connect(t, p, 10)
		var once sync.Once
		u, _ := p.API.Upgrade(t.Context(), func(string) { once.Do(func() { p.signal(syscall.SIGTERM) }) }) // the stop may cut off the response
		p.exit()
		before, _, _ := strings.Cut(p.text(), "handed over to the new process")
		inTime := strings.Contains(before, "stopping; a second signal")
		if !inTime && u.PID > 0 {
			_ = syscall.Kill(u.PID, syscall.SIGKILL)
		}
		return inTime
	})
	eventually(t, "the new process stops", func() bool { return strings.Contains(p.text(), `"connections":10,"cut_off":0`) }, p.text)
	if !strings.Contains(p.text(), "handed over to the new process") {
		t.Errorf("the upgrade did not finish before the stop:\n%s", p.text())
	}
}

func TestUpgradeFollowsReleaseLink(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	program, err := os.ReadFile(filepath.Join(bin, "pushd"))
	if err != nil {
		t.Fatal(err)
	}
	current := filepath.Join(root, "current")
	release := func(name string) string {
		t.Helper()
		path := filepath.Join(root, name, "pushd")
		syscall.ForkLock.RLock() // see script
		defer syscall.ForkLock.RUnlock()
		for _, err := range []error{os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, program, 0o700), os.Symlink(name, current+".new"), os.Rename(current+".new", current)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		return path
	}
	release("1")
	p := serving(t, launchAt(t, script(t, "cd "+current+` && exec ./pushd "$@"`), "--loops", "1"))
	for _, name := range []string{"2", "3"} {
		want := release(name)
		end, err := p.upgrade()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", end.PID)); got != want {
			t.Fatalf("the node runs %s (%v), want %s", got, err, want)
		}
	}
}

func TestUpgradeAppliesChangedListeners(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pushd.toml")
	configure := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure(`health = "127.0.0.77:0"`) // an address of its own: no other test gets the port afterwards
	p := startPushd(t, "--config", file, "--loops", "2", "--unshare-files")
	var at struct{ Health string }
	if err := json.Unmarshal(p.logged("serving"), &at); err != nil {
		t.Fatal(err)
	}

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	configure(fmt.Sprintf("health = %q", taken.Addr()))
	if _, err := p.upgrade(); err == nil || !strings.Contains(err.Error(), "--health") {
		t.Fatalf("an upgrade to an address in use: %v", err)
	}

	configure("")
	if _, err := p.upgrade(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the removed port is free", func() bool {
		l, err := net.Listen("tcp", at.Health)
		return err == nil && l.Close() == nil
	})
}
