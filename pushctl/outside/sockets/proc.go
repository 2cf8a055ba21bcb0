package sockets

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Process is one process of a server at one moment.
type Process struct {
	PID        int
	Stopped    bool    // by a signal, a debugger or the cgroup freezer
	CPUSeconds float64 // since it started

	name    string
	parent  int
	started uint64 // clock ticks after boot; tells a reused PID apart
	freezer []string
}

// ErrNotRunning is wrapped by the error for a server that does not exist or has exited.
var ErrNotRunning = errors.New("is not running")

func notRunning(pid int) error { return fmt.Errorf("process %d %w", pid, ErrNotRunning) }

func vanished(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) }

// ticksPerSecond is USER_HZ, which is the same on every architecture that Go supports.
const ticksPerSecond = 100

func readProcess(pid int) (Process, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Process{}, inspectError(pid, err)
	}
	p, ok := parseStat(string(b))
	if !ok {
		return p, notRunning(pid)
	}
	p.PID = pid
	return p, nil
}

// parseStat reads /proc/PID/stat. It returns false for a process that has exited.
func parseStat(text string) (p Process, ok bool) {
	open, end := strings.IndexByte(text, '('), strings.LastIndexByte(text, ')')
	if open < 0 || end < open {
		return p, false
	}
	f := strings.Fields(text[end+1:]) // f[0] is field 3 of proc_pid_stat(5)
	if len(f) < 20 || f[0] == "Z" || f[0] == "X" {
		return p, false
	}
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(f[i], 10, 64)
		return n
	}
	return Process{name: text[open+1 : end], Stopped: f[0] == "T" || f[0] == "t", parent: int(number(1)),
		CPUSeconds: float64(number(11)+number(12)) / ticksPerSecond, started: number(19)}, true
}

// allProcesses lists the visible processes, the oldest first.
func allProcesses() ([]Process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var all []Process
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			if p, err := readProcess(pid); err == nil {
				all = append(all, p)
			}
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

// cgroups returns /proc/PID/cgroup, or nothing if the process has exited.
func cgroups(pid int) string {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return string(b)
}

// inUnit reports whether the text of /proc/PID/cgroup places a process in a systemd unit.
func inUnit(cgroups, unit string) bool {
	for line := range strings.Lines(cgroups) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) == 3 && (f[1] == "" || f[1] == "name=systemd") && strings.Contains(f[2]+"/", "/"+unit+"/") {
			return true
		}
	}
	return false
}

// freezerFiles lists the files below mount that tell whether a process is
// frozen, as by "docker pause". The state in /proc/PID/stat does not show that.
func freezerFiles(mount, cgroups string) (files []string) {
	for line := range strings.Lines(cgroups) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3 || f[2] == "/":
		case f[1] == "":
			files = append(files, filepath.Join(mount, f[2], "cgroup.events"))
		case f[1] == "freezer":
			files = append(files, filepath.Join(mount, "freezer", f[2], "freezer.state"))
		}
	}
	return files
}

func frozen(files []string) bool {
	return slices.ContainsFunc(files, func(name string) bool {
		b, _ := os.ReadFile(name) // a cgroup that is not visible here counts as running
		return bytes.Contains(b, []byte("frozen 1")) || bytes.HasPrefix(b, []byte("FROZEN"))
	})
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
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.PID))
		for _, name := range files {
			b, _ := os.ReadFile(name)
			var ran, waited uint64
			if _, err := fmt.Sscan(string(b), &ran, &waited); err == nil {
				seconds += float64(waited) / 1e9
			}
		}
	}
	return seconds
}
