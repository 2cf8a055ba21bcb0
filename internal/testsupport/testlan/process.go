package testlan

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// Patience bounds every wait for something that must happen. It is far above
// what any of them takes, because machines are busy.
const Patience = 60 * time.Second

// Process is one of our programs on a host.
type Process struct {
	*testprogram.Process
	Host   string
	Traced bool // runs under strace, which is what Cmd is

	heir  atomic.Int64 // the process that has taken over; 0 for none
	still time.Time    // since when Stands has seen no thread run; for one goroutine
}

// Spawn starts a program on a host. Whoever calls it ends it.
func Spawn(t testing.TB, host, program string, args ...string) *Process {
	t.Helper()
	return Launch(t, host, append([]string{Program(program)}, args...)...)
}

// Launch starts any command on a host.
func Launch(t testing.TB, host string, command ...string) *Process {
	t.Helper()
	cmd := exec.Command("ip", append([]string{"netns", "exec", host}, command...)...)
	cmd.Env = append(os.Environ(), "PUSHD_CONFIG=/dev/null", "KEEPER_CONFIG=/dev/null")
	return &Process{Process: testprogram.Spawn(t, cmd), Host: host}
}

// Logged tells whether a line of the log holds all of the texts.
func (p *Process) Logged(texts ...string) bool {
	return p.Log.Find(texts...) != ""
}

// Tail is the end of the log.
func (p *Process) Tail(lines int) string {
	return fmt.Sprintf("--- %s\n%s", p.Host, p.Log.Tail(lines))
}

// Kill ends the process at once, as a crash would.
func (p *Process) Kill() {
	for p.Running() {
		p.signal(syscall.SIGKILL)           // strace ends with it
		p.EndsWithin(10 * time.Millisecond) // strace may not have started it yet
	}
}

// Succeeded says that another process has taken over from this one, by an upgrade.
func (p *Process) Succeeded(heir int) { p.heir.Store(int64(heir)) }

// tracee is the program that strace runs, 0 if there is none yet. Before it,
// strace has other children, with which it tries what the kernel can.
func (p *Process) tracee() int {
	pid := p.Cmd.Process.Pid
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	child, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", child))
	if name := filepath.Base(exe); err != nil || name == "strace" || name == "ip" {
		return 0
	}
	return child
}

// PID is that of the program itself, 0 if it has not begun.
func (p *Process) PID() int {
	if p.Traced {
		return p.tracee()
	}
	if heir := p.heir.Load(); heir != 0 {
		return int(heir)
	}
	return p.Cmd.Process.Pid
}

// Stands tells whether all threads of the process stand still, and did so when
// it was asked a few ms before: a tracer stops it for a moment at each call that
// it looks at. It also stands when it has ended.
func (p *Process) Stands() bool {
	if pid := p.PID(); pid == 0 || !Stopped(pid) {
		p.still = time.Time{}
		return !p.Running()
	}
	if p.still.IsZero() {
		p.still = time.Now()
	}
	return time.Since(p.still) >= 5*time.Millisecond
}

// Pause stops the process, and waits until it has stopped. On a busy machine, its threads can run on after the signal.
func (p *Process) Pause() {
	p.signal(syscall.SIGSTOP)
	testwait.For(Patience).Reached(func() bool { return p.PID() == 0 || Stopped(p.PID()) || !p.Running() })
}

// Resume continues a paused process.
func (p *Process) Resume() { p.signal(syscall.SIGCONT) }

func (p *Process) signal(s syscall.Signal) {
	if pid := p.PID(); pid > 0 {
		_ = syscall.Kill(pid, s)
	}
}

// Term ends the process in good order.
func (p *Process) Term(t testing.TB) {
	t.Helper()
	p.signal(syscall.SIGTERM)
	if !p.EndsWithin(Patience) {
		t.Errorf("the process on %s did not exit and had to be killed:\n%s", p.Host, p.Tail(50))
		p.Kill()
	}
	if code := p.Cmd.ProcessState.ExitCode(); code != 0 {
		t.Errorf("the process on %s exited with status %d:\n%s", p.Host, code, p.Tail(50))
	}
}

// Eventually waits until f is true.
func Eventually(t testing.TB, what string, f func() bool) {
	t.Helper()
	Within(t, Patience, what, f)
}

// Within waits until f is true, and returns how long that took. A machine that
// stands still for a while does not use up the time.
func Within(t testing.TB, most time.Duration, what string, f func() bool) time.Duration {
	t.Helper()
	began := time.Now()
	testwait.For(most).Every(10*time.Millisecond).Until(t, what, f)
	return time.Since(began)
}

// ShortDir is a folder for sockets, whose paths have 107 bytes at most.
func ShortDir(t testing.TB) string {
	t.Helper()
	return testprogram.ShortDir(t)
}

// Stopped tells whether all threads of a process stand still.
func Stopped(pid int) bool {
	states, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil || len(states) == 0 {
		return false
	}
	for _, name := range states {
		text, err := os.ReadFile(name)
		_, rest, ok := strings.Cut(string(text), ") ")
		if err != nil || !ok || !strings.HasPrefix(rest, "t") && !strings.HasPrefix(rest, "T") {
			return false
		}
	}
	return true
}
