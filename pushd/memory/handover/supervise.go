package handover

import (
	"errors"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// A container ends with its main process, and an init such as tini ends with its child.
// There the first pushd process must outlive an upgrade. It stays as a supervisor: it
// passes signals on to its successors and exits with the status of the last of them.

// supervisorVariable tells a process that it has replaced itself in Stay.
const supervisorVariable = "PUSHD_SUPERVISOR"

// MustStay reports whether this process has to call Stay after an upgrade: it was started
// by a container runtime (parent 0) or by an init (parent 1) that, unlike systemd, cannot
// be told of a successor. If so, orphaned successors become its children from now on.
// Call it at the start, and not in a successor.
func MustStay() bool {
	if os.Getppid() > 1 || os.Getenv("NOTIFY_SOCKET") != "" {
		return false
	}
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // Linux has it since 3.4
	return true
}

// Stay turns a process that has handed over into the supervisor, and returns the exit
// status. It passes on a signal that waits in pending. The process executes its own
// program again, to release the memory and the sockets of the node.
func Stay(pending <-chan os.Signal) int {
	if len(pending) > 0 {
		signalSuccessors(<-pending)
	}
	signal.Ignore(syscall.SIGUSR2) // fatal by default, until the new runtime has started
	_ = syscall.Exec("/proc/self/exe", os.Args, append(os.Environ(), supervisorVariable+"=1"))
	return Supervise() // with the memory that it has
}

// Supervising reports whether this process comes from Stay, and has to call Supervise.
func Supervising() bool { return os.Getenv(supervisorVariable) != "" }

// Supervise reaps children and passes signals on until no successor is left. It returns
// the exit status of the last one, as a shell would.
func Supervise() int {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR2)
	go func() { // ends with the process
		for s := range signals {
			signalSuccessors(s)
		}
	}()
	for {
		var status unix.WaitStatus
		_, err := unix.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil: // the successor ended, and was reaped, before this process took up its role
			return 0
		case len(successors()) > 0:
		case status.Signaled():
			return 128 + int(status.Signal())
		default:
			return status.ExitStatus()
		}
	}
}

func signalSuccessors(s os.Signal) {
	for _, pid := range successors() {
		_ = unix.Kill(pid, s.(syscall.Signal)) // it may have just ended
	}
}

// successors lists the living descendants that have the command line of this process.
// Other orphans that it has adopted, as process 1 does, are no reason to stay.
func successors() (pids []int) {
	all, _ := procfs.Host().Processes()
	for _, p := range all {
		if slices.Equal(p.Args(), os.Args) && isDescendant(p.ID) {
			pids = append(pids, p.ID)
		}
	}
	return pids
}

func isDescendant(pid int) bool {
	for pid > 1 {
		pid = int(procfs.Host().Process(pid).Status().Sum("PPid"))
		if pid == os.Getpid() {
			return true
		}
	}
	return false
}
