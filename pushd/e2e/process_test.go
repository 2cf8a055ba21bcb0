//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// patience bounds every wait for something that must happen. It is far above
// what any of them takes, because machines are busy.
const patience = time.Minute

// process is a pushd that runs as a program.
type process struct {
	*testprogram.Process
	t       testing.TB
	API     *pushdapi.Client
	client  []string // addresses of clients: those of --listen, then --listen-proxy
	admin   string   // path of the admin socket
	private string   // address of the server API
	killed  bool     // one of its processes is meant to be
	heir    int      // the process that has taken over; 0 none. Ended waits for it, too
}

// startPushd runs pushd on ports of the kernel's choice until the test ends and
// returns when it serves. Flags given here win over the defaults.
func startPushd(t testing.TB, flags ...string) *process {
	t.Helper()
	return serving(t, launch(t, flags...))
}

// serving waits until a node serves, and learns where.
func serving(t testing.TB, p *process) *process {
	t.Helper()
	eventually(t, "pushd serves", func() bool { return p.logged("serving") != nil || !p.Running() })
	line := p.logged("serving")
	if line == nil {
		t.Fatalf("pushd ended at once:\n%s", p.text())
	}
	var at struct{ Clients []string }
	var private struct{ Private, Admin string }
	if err := errors.Join(json.Unmarshal(line, &at), json.Unmarshal(line, &private)); err != nil {
		t.Fatal(err)
	}
	p.client, p.admin, p.private = at.Clients, private.Admin, private.Private
	p.API = pushdapi.New(private.Private, pushdapi.Options{Timeout: patience})
	t.Cleanup(p.API.Close)
	return p
}

// launch runs pushd and returns at once.
func launch(t testing.TB, flags ...string) *process {
	t.Helper()
	return launchAt(t, filepath.Join(bin, "pushd"), flags...)
}

func launchAt(t testing.TB, program string, flags ...string) *process {
	t.Helper()
	return launchWithEnv(t, nil, program, flags...)
}

func launchWithEnv(t testing.TB, env []string, program string, flags ...string) *process {
	t.Helper()
	dir := shortDir(t)
	all := append([]string{"--listen", "127.0.0.1:0", "--private", "127.0.0.1:0", "--admin-socket", filepath.Join(dir, "admin.sock"),
		"--state-dir", dir, "--node-name", "e2e", "--log-format", "json", "--knob", "drain.window=0s",
		"--knob", "publish.wait=30s", "--knob", "publish.inbox_wait=30s"}, flags...) // loops may be slow, and answers are counted
	if !slices.ContainsFunc(flags, func(f string) bool { return strings.HasPrefix(f, "--keeper") }) {
		all = append(all, "--keeper", "off") // several nodes share this machine
	}
	cmd := exec.Command(program, all...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"PUSHD_CONFIG=/dev/null"})
	p := &process{Process: testprogram.Spawn(t, cmd), t: t}
	t.Cleanup(p.stop)
	return p
}

// logged returns the first log line with a message, nil if there is none.
func (p *process) logged(msg string) []byte {
	if line := p.Log.Find(`"msg":"` + msg); line != "" {
		return []byte(line)
	}
	return nil
}

// text is all that was logged.
func (p *process) text() string {
	return strings.TrimSuffix(p.Log.String(), "\n")
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.Cmd.Process.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

// exit waits for the end of the process and returns its code, -1 if a signal
// killed it.
func (p *process) exit() int {
	p.t.Helper()
	if !p.EndsWithin(patience) {
		p.t.Fatalf("pushd did not end:\n%s", p.text())
	}
	return p.Cmd.ProcessState.ExitCode()
}

// stop ends the process at the end of a test, which fails when the node had to
// be killed or said something went wrong.
func (p *process) stop() {
	if !p.Running() {
		return
	}
	if p.heir != 0 {
		_ = syscall.Kill(p.heir, syscall.SIGTERM)
	} else {
		_ = p.Cmd.Process.Signal(syscall.SIGTERM)
	}
	if !p.EndsWithin(patience) {
		p.t.Errorf("pushd had to be killed:\n%s", p.text())
		if p.heir != 0 {
			_ = syscall.Kill(p.heir, syscall.SIGKILL)
		}
		p.Kill()
	}
	if code := p.Cmd.ProcessState.ExitCode(); code != 0 && !p.killed {
		p.t.Errorf("pushd ended with %d:\n%s", code, p.text())
	}
}

var shortDir = testprogram.ShortDir

var eventually = testwait.For(patience).Every(10 * time.Millisecond).Until
