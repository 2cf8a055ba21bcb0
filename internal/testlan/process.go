package testlan

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Patience bounds every wait for something that must happen. It is far above
// what any of them takes, because machines are busy.
const Patience = 60 * time.Second

// Process is one of our programs on a host.
type Process struct {
	Host   string
	Ended  chan struct{} // closed when it has ended
	Traced bool          // runs under strace, which is what cmd is

	cmd   *exec.Cmd
	heir  atomic.Int64 // the process that has taken over; 0 for none
	still time.Time    // since when Stands has seen no thread run; for one goroutine

	mu  sync.Mutex
	log []string
}

// Spawn starts a program on a host. Whoever calls it ends it.
func Spawn(t testing.TB, host, program string, args ...string) *Process {
	t.Helper()
	return Launch(t, host, append([]string{Program(program)}, args...)...)
}

// Launch starts any command on a host.
func Launch(t testing.TB, host string, command ...string) *Process {
	t.Helper()
	p := &Process{Host: host, Ended: make(chan struct{})}
	p.cmd = exec.Command("ip", append([]string{"netns", "exec", host}, command...)...)
	p.cmd.Env = append(os.Environ(), "PUSHD_CONFIG=/dev/null", "KEEPER_CONFIG=/dev/null")
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := p.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go p.collect(out) // ends with the process
	return p
}

// LogLines bounds what is kept of a process's log.
const LogLines = 2000

// collect keeps the end of the log until the process ends.
func (p *Process) collect(out io.Reader) {
	defer close(p.Ended)
	s := bufio.NewScanner(out)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		p.mu.Lock()
		if p.log = append(p.log, s.Text()); len(p.log) > 2*LogLines {
			p.log = append([]string(nil), p.log[LogLines:]...)
		}
		p.mu.Unlock()
	}
	_ = p.cmd.Wait() // the code is asked for where it matters
}

// Logged tells whether a line of the log holds all of the texts.
func (p *Process) Logged(texts ...string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.log {
		all := true
		for _, text := range texts {
			all = all && strings.Contains(l, text)
		}
		if all {
			return true
		}
	}
	return false
}

// Tail is the end of the log.
func (p *Process) Tail(lines int) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprintf("--- %s\n%s\n", p.Host, strings.Join(p.log[max(0, len(p.log)-lines):], "\n"))
}

func (p *Process) Running() bool {
	select {
	case <-p.Ended:
		return false
	default:
		return true
	}
}

// Kill ends the process at once, as a crash would.
func (p *Process) Kill() {
	for p.Running() {
		p.signal(syscall.SIGKILL) // strace ends with it
		select {
		case <-p.Ended:
		case <-time.After(10 * time.Millisecond): // strace has yet to start it
		}
	}
}

// Succeeded says that another process has taken over from this one, by an upgrade.
func (p *Process) Succeeded(heir int) { p.heir.Store(int64(heir)) }

// tracee is the program that strace runs, 0 if there is none yet. Before it,
// strace has other children, with which it tries what the kernel can.
func (p *Process) tracee() int {
	pid := p.cmd.Process.Pid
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
	return p.cmd.Process.Pid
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

// Pause stops the process in its tracks; Resume lets it go on and not know.
func (p *Process) Pause() { p.signal(syscall.SIGSTOP) }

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
	select {
	case <-p.Ended:
	case <-time.After(Patience):
		t.Errorf("the process on %s did not exit and had to be killed:\n%s", p.Host, p.Tail(50))
		p.Kill()
	}
	if code := p.cmd.ProcessState.ExitCode(); code != 0 {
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
	var waited time.Duration
	for last := began; !f(); time.Sleep(10 * time.Millisecond) {
		now := time.Now()
		waited += min(now.Sub(last), 5*time.Second)
		if last = now; waited > most {
			t.Fatalf("did not happen within %s: %s", most, what)
		}
	}
	return time.Since(began)
}

// ShortDir is a folder for sockets, whose paths have 107 bytes at most.
func ShortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "e2e")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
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
