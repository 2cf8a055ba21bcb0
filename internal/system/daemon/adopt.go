package daemon

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

// systemd checks whether the main process is its own child only when MAINPID changes. The new process of an upgrade
// is still a child of the old process at that time. systemd never waits for such a process: if the unit has no other
// process, SIGKILL follows SIGTERM or the watchdog's SIGABRT immediately.
//
// So the new process starts a helper. While the helper runs, systemd waits for the whole control group. When the old
// process has exited, MAINPID goes to the helper and back, which makes systemd check again. The old process takes no
// part in this, so it can be of any release.

const (
	helperName     = "pushfleet-mainpid" // os.Args[0] of the helper
	parentPoll     = 100 * time.Millisecond
	barrierTimeout = 10 * time.Second
)

// Adoption makes systemd supervise the new process of an upgrade like a process that systemd has started.
type Adoption struct {
	notifier *Notifier
	parent   int
	helper   *exec.Cmd
	proceed  io.WriteCloser // one byte makes the helper return MAINPID; without it, the helper just exits
}

// StartAdoption starts the helper, which is this binary; see IsAdoptionHelper. Call it before taking over from the
// parent process, and then call Run.
func StartAdoption(n *Notifier) (*Adoption, error) {
	helper := &exec.Cmd{Path: "/proc/self/exe", Args: []string{helperName}, Stderr: os.Stderr}
	proceed, err := helper.StdinPipe()
	if err != nil {
		return nil, err
	}
	ready, err := helper.StdoutPipe()
	if err != nil {
		return nil, err
	}
	a := &Adoption{notifier: n, parent: os.Getppid(), helper: helper, proceed: proceed}
	if err := helper.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", helperName, err)
	}
	if _, err := ready.Read(make([]byte, 1)); err != nil {
		return nil, fmt.Errorf("start %s: %w", helperName, helper.Wait())
	}
	return a, nil
}

// Run waits until the parent process has exited, and then registers this process with systemd again. It ends early
// with ctx. In both cases the helper has exited when Run returns.
func (a *Adoption) Run(ctx context.Context) {
	tick := time.NewTicker(parentPoll)
	defer tick.Stop()
	for os.Getppid() == a.parent && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
	n := a.notifier
	n.mu.Lock() // systemd ignores this process while the helper is the main process
	defer n.mu.Unlock()
	if ctx.Err() == nil && !n.quiet {
		n.write(fmt.Sprintf("MAINPID=%d", a.helper.Process.Pid))
		_, _ = a.proceed.Write([]byte{1}) // fails if a stop of the unit has killed the helper; systemd refuses a dead MAINPID
	}
	a.proceed.Close()
	_ = a.helper.Wait()
}

// IsAdoptionHelper reports whether StartAdoption has started this process, which must then call RunAdoptionHelper.
func IsAdoptionHelper() bool { return os.Args[0] == helperName }

// RunAdoptionHelper returns MAINPID to the parent process on request. The result is the exit status.
func RunAdoptionHelper() int {
	n, err := NewNotifier(os.Getenv)
	if n == nil {
		fmt.Fprintf(os.Stderr, "%s: cannot notify systemd: %v\n", helperName, err)
		return 1
	}
	parent := os.Getppid()
	fmt.Println() // ready
	if _, err := os.Stdin.Read(make([]byte, 1)); err == nil {
		n.Successor(parent)
		n.barrier() // systemd accepts the helper as MAINPID only while the helper is alive
	}
	return 0
}

// barrier waits until systemd has processed all earlier messages, like sd_notify_barrier(3).
func (n *Notifier) barrier() {
	raw, err := n.conn.SyscallConn()
	if err != nil {
		return
	}
	r, w, err := os.Pipe()
	if err != nil {
		return
	}
	defer r.Close()
	_ = raw.Write(func(fd uintptr) bool {
		return unix.Sendmsg(int(fd), []byte("BARRIER=1"), unix.UnixRights(int(w.Fd())), nil, 0) != unix.EAGAIN
	})
	w.Close()
	_ = r.SetReadDeadline(time.Now().Add(barrierTimeout))
	_, _ = r.Read(make([]byte, 1)) // ends when systemd closes its copy of w
}
