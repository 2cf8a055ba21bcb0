package sockets

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// Process is one process of a server at one moment.
type Process struct {
	PID        int
	Stopped    bool    // by a signal, a debugger or the cgroup freezer
	CPUSeconds float64 // since it started

	name    string
	parent  int
	started uint64 // clock ticks after boot; tells a reused PID apart
	cgroups procfs.Cgroups
}

// ErrNotRunning is wrapped by the error for a server that does not exist or has exited.
var ErrNotRunning = errors.New("is not running")

func notRunning(pid int) error { return fmt.Errorf("process %d %w", pid, ErrNotRunning) }

func vanished(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) }

func readProcess(pid int) (Process, error) {
	stat, err := procfs.Host().Process(pid).Stat()
	if err != nil {
		return Process{}, inspectError(pid, err)
	}
	return Process{PID: pid, Stopped: stat.Stopped, CPUSeconds: stat.CPUSeconds, name: stat.Name, parent: stat.Parent, started: stat.Started}, nil
}

func cgroupsOf(pid int) procfs.Cgroups { return procfs.Host().Process(pid).Cgroups() }

// allProcesses lists the visible processes, the oldest first.
func allProcesses() ([]Process, error) {
	visible, err := procfs.Host().Processes()
	if err != nil {
		return nil, err
	}
	var all []Process
	for _, v := range visible {
		p, err := readProcess(v.ID)
		if err == nil {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b Process) int { return cmp.Or(cmp.Compare(a.started, b.started), cmp.Compare(a.PID, b.PID)) })
	return all, nil
}

// family returns root, followed by its descendants among all.
func family(root Process, all []Process) []Process {
	children := map[int][]Process{}
	for _, p := range all {
		if p.PID != root.PID {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	out := []Process{root}
	for i := 0; i < len(out); i++ {
		out = append(out, children[out[i].PID]...)
	}
	return out
}

// socketInodes returns the sockets that a process has open. It costs a system
// call for each descriptor, so samples avoid it.
func socketInodes(pid int) (map[uint32]bool, error) {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return nil, inspectError(pid, err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, inspectError(pid, err)
	}
	inodes, link := map[uint32]bool{}, make([]byte, 32)
	for _, name := range names {
		n, err := unix.Readlinkat(int(dir.Fd()), name, link)
		if errors.Is(err, fs.ErrPermission) {
			return nil, inspectError(pid, err)
		}
		if err != nil {
			continue // closed meanwhile
		}
		if digits, ok := bytes.CutPrefix(link[:n], []byte("socket:[")); ok {
			if inode, err := strconv.ParseUint(strings.TrimSuffix(string(digits), "]"), 10, 32); err == nil {
				inodes[uint32(inode)] = true
			}
		}
	}
	return inodes, nil
}

// RunQueueSeconds returns how long the living threads of the processes have
// waited for a CPU, or 0 if the kernel does not keep that statistic.
func RunQueueSeconds(processes []Process) (seconds float64) {
	for _, p := range processes {
		threads, _ := procfs.Host().Process(p.PID).Threads()
		for _, thread := range threads {
			_, waited, _ := thread.Schedule()
			seconds += waited
		}
	}
	return seconds
}
