package testprogram

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// Process is a running program.
type Process struct {
	Cmd *exec.Cmd
	Log Log // the output streams that Cmd does not redirect
	// Ended is closed when the program has exited and its output is closed.
	// After a live upgrade, the new process keeps the output open.
	Ended chan struct{}
}

// Run starts cmd, and kills it when the test ends.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := Spawn(t, cmd)
	t.Cleanup(p.Kill)
	return p
}

// Spawn starts cmd, which the caller must stop. The kernel kills it if the test program dies first.
func Spawn(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	output, input, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = input
	}
	if cmd.Stderr == nil {
		cmd.Stderr = input
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	if err := cmd.Start(); err != nil {
		output.Close()
		t.Fatal(err)
	}
	p := &Process{Cmd: cmd, Ended: make(chan struct{})}
	go func() { // ends with the program
		defer close(p.Ended)
		defer output.Close()
		_, _ = io.Copy(&p.Log, output)
		_ = cmd.Wait() // the result is in cmd.ProcessState
	}()
	return p
}

// Running reports whether Ended is still open.
func (p *Process) Running() bool {
	select {
	case <-p.Ended:
		return false
	default:
		return true
	}
}

// EndsWithin waits for Ended, and reports whether it was closed in time.
func (p *Process) EndsWithin(timeout time.Duration) bool {
	select {
	case <-p.Ended:
		return true
	case <-time.After(timeout):
		return false
	}
}

// Kill sends SIGKILL and waits for Ended.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // it may have exited
	<-p.Ended
}

// ShortDir returns a temporary folder for Unix sockets, whose paths have at most 107 bytes.
func ShortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "e2e")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
