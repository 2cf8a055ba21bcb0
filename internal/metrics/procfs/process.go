package procfs

import (
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Process is the directory of a process or thread. Each method reads it again.
type Process struct {
	ID int // 0 for Self

	root FS
	dir  string
}

// Self returns the calling process.
func (root FS) Self() Process { return Process{root: root, dir: "proc/self"} }

// Process returns a process, which need not exist.
func (root FS) Process(pid int) Process { return Process{pid, root, "proc/" + strconv.Itoa(pid)} }

// Processes returns the visible processes.
func (root FS) Processes() (all []Process, err error) {
	pids, err := root.ids("proc")
	for _, pid := range pids {
		all = append(all, root.Process(pid))
	}
	return all, err
}

// Thread returns a thread of the process, which need not exist.
func (p Process) Thread(tid int) Process {
	return Process{tid, p.root, p.dir + "/task/" + strconv.Itoa(tid)}
}

// Threads returns the living threads.
func (p Process) Threads() (all []Process, err error) {
	tids, err := p.root.ids(p.dir + "/task")
	for _, tid := range tids {
		all = append(all, p.Thread(tid))
	}
	return all, err
}

// Name returns the name of the command, as ps shows it.
func (p Process) Name() (string, error) {
	b, err := fs.ReadFile(p.root.FS, p.dir+"/comm")
	return strings.TrimSpace(string(b)), err
}

// Args returns the command line.
func (p Process) Args() []string {
	b, _ := fs.ReadFile(p.root.FS, p.dir+"/cmdline")
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

// Status reads the file status.
func (p Process) Status() Table { return p.root.Table(p.dir + "/status") }

// Memory reads the file smaps_rollup, which takes long for a large process.
func (p Process) Memory() Table { return p.root.Table(p.dir + "/smaps_rollup") }

// Resident returns the bytes of memory that are not swapped out.
func (p Process) Resident() (bytes int64, ok bool) {
	pages := p.root.Numbers(p.dir + "/statm")
	if len(pages) < 2 {
		return 0, false
	}
	return pages[1] * int64(os.Getpagesize()), true
}

// Unlimited is the result of HardLimit if there is no limit.
const Unlimited = 1 << 62

// HardLimit returns a resource limit, such as "Max open files".
func (p Process) HardLimit(name string) (limit int64, ok bool) {
	words := p.root.Table(p.dir + "/limits").Words(name)
	if len(words) < 2 {
		return 0, false
	}
	if words[1] == "unlimited" {
		return Unlimited, true
	}
	limit, err := strconv.ParseInt(words[1], 10, 64)
	return limit, err == nil
}

// Schedule returns the seconds that a thread has run, and has waited for a CPU. ok is false if the thread has exited,
// or if the kernel does not count.
func (p Process) Schedule() (ran, waited float64, ok bool) {
	nanoseconds := p.root.Numbers(p.dir + "/schedstat")
	if len(nanoseconds) < 2 {
		return 0, 0, false
	}
	return float64(nanoseconds[0]) / 1e9, float64(nanoseconds[1]) / 1e9, true
}

// HasSocket reports whether the process has the socket with an inode open. It costs a system call for each descriptor.
func (p Process) HasSocket(inode string) bool {
	fds, _ := p.root.ids(p.dir + "/fd")
	return slices.ContainsFunc(fds, func(fd int) bool {
		target, _ := fs.ReadLink(p.root.FS, p.dir+"/fd/"+strconv.Itoa(fd))
		return target == "socket:["+inode+"]"
	})
}

// Stat is a part of the file stat.
type Stat struct {
	Name       string
	Stopped    bool // by a signal or a debugger; see Cgroups.Frozen
	Parent     int
	CPUSeconds float64
	Started    uint64 // clock ticks after boot; it distinguishes the processes that have had one ID
}

// Stat returns fs.ErrNotExist also for a process that has exited, but has not been reaped.
func (p Process) Stat() (Stat, error) {
	b, err := fs.ReadFile(p.root.FS, p.dir+"/stat")
	if err != nil {
		return Stat{}, err
	}
	return parseStat(string(b))
}

// ticksPerSecond is USER_HZ, which is the same on every architecture that Go supports.
const ticksPerSecond = 100

func parseStat(text string) (Stat, error) {
	open, end := strings.IndexByte(text, '('), strings.LastIndexByte(text, ')')
	if open < 0 || end < open {
		return Stat{}, fs.ErrNotExist
	}
	f := strings.Fields(text[end+1:]) // f[0] is field 3 of proc_pid_stat(5)
	if len(f) < 20 || f[0] == "Z" || f[0] == "X" {
		return Stat{}, fs.ErrNotExist
	}
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(f[i], 10, 64)
		return n
	}
	return Stat{
		Name:       text[open+1 : end],
		Stopped:    f[0] == "T" || f[0] == "t",
		Parent:     int(number(1)),
		CPUSeconds: float64(number(11)+number(12)) / ticksPerSecond,
		Started:    number(19),
	}, nil
}
