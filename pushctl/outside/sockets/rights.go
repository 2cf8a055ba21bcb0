package sockets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// RightsError reports the capabilities that an operation lacked.
type RightsError struct {
	Action  string   // for example "list the sockets of process 7"
	Missing []string // empty if the kernel refused although all were present
}

func (e *RightsError) Error() string {
	if len(e.Missing) == 0 {
		return fmt.Sprintf("cannot %s: permission denied although pushctl has the capabilities; check seccomp, AppArmor, SELinux and user namespaces", e.Action)
	}
	return fmt.Sprintf("cannot %s: missing %s; use sudo, or AmbientCapabilities= in a systemd unit", e.Action, strings.Join(e.Missing, " and "))
}

// capabilities is an effective capability set.
type capabilities uint32

func ownCapabilities() capabilities {
	var data [2]unix.CapUserData
	if unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0]) != nil {
		return 0
	}
	return capabilities(data[0].Effective)
}

func (c capabilities) has(capability int) bool { return c&(1<<capability) != 0 }

// missingToInspect lists what it takes to read /proc/PID/fd and /proc/PID/ns.
// ownFiles says whether those folders belong to the caller's user.
func (c capabilities) missingToInspect(ownFiles bool) (missing []string) {
	if !c.has(unix.CAP_SYS_PTRACE) {
		missing = append(missing, "CAP_SYS_PTRACE")
	}
	if !ownFiles && !c.has(unix.CAP_DAC_READ_SEARCH) && !c.has(unix.CAP_DAC_OVERRIDE) {
		missing = append(missing, "CAP_DAC_READ_SEARCH")
	}
	return missing
}

// inspectError explains a failure to look into a process.
func inspectError(pid int, err error) error {
	switch {
	case vanished(err):
		return notRunning(pid)
	case errors.Is(err, fs.ErrPermission):
		var st unix.Stat_t
		own := unix.Stat(fmt.Sprintf("/proc/%d/fd", pid), &st) == nil && int(st.Uid) == os.Geteuid()
		return &RightsError{fmt.Sprintf("list the sockets of process %d", pid), ownCapabilities().missingToInspect(own)}
	}
	return fmt.Errorf("inspect process %d: %w", pid, err)
}

// openDiag opens a sock_diag socket in the network namespace of a process. The
// socket stays in that namespace, whichever thread uses it.
func openDiag(pid int) (*diag, error) {
	theirs, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return nil, inspectError(pid, err)
	}
	defer theirs.Close()
	ours, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer ours.Close()
	a, errA := theirs.Stat()
	b, errB := ours.Stat()
	if err := errors.Join(errA, errB); err != nil {
		return nil, err
	}
	if os.SameFile(a, b) {
		return newDiag()
	}

	var d *diag
	done := make(chan struct{})
	go func() { // ends at once
		defer close(done)
		runtime.LockOSThread()
		if err = unix.Setns(int(theirs.Fd()), unix.CLONE_NEWNET); err != nil {
			err = enterError(pid, err)
			runtime.UnlockOSThread()
			return
		}
		d, err = newDiag()
		// A thread that cannot return stays locked, so the runtime discards it.
		if unix.Setns(int(ours.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
	}()
	<-done
	return d, err
}

func enterError(pid int, err error) error {
	action := fmt.Sprintf("enter the network namespace of process %d", pid)
	switch {
	case !errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s: %w", action, err)
	case ownCapabilities().has(unix.CAP_SYS_ADMIN):
		return &RightsError{Action: action}
	}
	return &RightsError{action, []string{"CAP_SYS_ADMIN"}}
}

func newDiag() (*diag, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("open a sock_diag socket: %w; the kernel and any sandbox must allow AF_NETLINK", err)
	}
	return &diag{fd: fd}, nil
}
