package probe

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// PIDIn is the number that a process of a namespace, known by its inode and by
// the number it has in there, has here. Namespaces inside of this one are seen,
// those around it are not.
func PIDIn(namespace uint64, pid int) (int, error) { return pidIn("/", namespace, pid) }

func pidIn(root string, namespace uint64, pid int) (int, error) {
	all, err := procfs.FS{FS: os.DirFS(root)}.Processes()
	if err != nil {
		return 0, err
	}
	var hidden bool
	for _, p := range all {
		if !numbered(p, pid) {
			continue
		}
		var st unix.Stat_t
		err := unix.Stat(filepath.Join(root, "proc", strconv.Itoa(p.ID), "ns/pid"), &st)
		hidden = hidden || errors.Is(err, fs.ErrPermission)
		if err == nil && st.Ino == namespace {
			return p.ID, nil
		}
	}
	if hidden {
		return 0, needs(unix.EPERM)
	}
	return 0, fmt.Errorf("process %d runs in a container and is not visible from here: run pushctl on the host, outside any container", pid)
}

// numbered tells whether a process has a number in the innermost of its
// namespaces.
func numbered(p procfs.Process, pid int) bool {
	pids := p.Status().Words("NSpid")
	return len(pids) > 0 && pids[len(pids)-1] == strconv.Itoa(pid)
}

// HostPIDs is the namespace in which numbers of processes are the kernel's own
// (PROC_PID_INIT_INO).
const HostPIDs = 0xEFFFFFFC

// rootPIDs refuses to match numbers of processes against those of the kernel
// where they differ.
func rootPIDs() error {
	var st unix.Stat_t
	if err := unix.Stat("/proc/self/ns/pid", &st); err != nil {
		return err
	}
	if st.Ino != HostPIDs {
		return &Refusal{"this probe needs the host's process IDs, but pushctl runs in a container", "run pushctl on the host", nil}
	}
	return nil
}

// Listens returns where the process listens for others on this host: paths of
// unix sockets, as they can be opened from here, then addresses on loopback in
// the form HOST:PORT. A process of another network namespace has the former
// only.
func (t *Target) Listens() ([]string, error) {
	return listens(fmt.Sprintf("/proc/%d", t.PID), "/proc/self")
}

func listens(dir, self string) ([]string, error) {
	mine, err := sockets(dir)
	if err != nil {
		return nil, needs(err)
	}
	out := unixListens(readLines(dir+"/net/unix"), mine, dir+"/root")
	if sameFile(dir+"/ns/net", self+"/ns/net") {
		out = append(out, tcpListens(readLines(dir+"/net/tcp"), mine)...)
	}
	return out, nil
}

// sockets are the inodes of a process's sockets.
func sockets(dir string) (map[string]bool, error) {
	fds, err := os.ReadDir(dir + "/fd")
	if err != nil {
		return nil, err
	}
	out := map[string]bool{}
	for _, fd := range fds {
		to, err := os.Readlink(filepath.Join(dir, "fd", fd.Name()))
		if inode, ok := strings.CutPrefix(to, "socket:["); err == nil && ok {
			out[strings.TrimSuffix(inode, "]")] = true
		}
	}
	return out, nil
}

// readLines reads a table of /proc without its heading; nothing if it is not
// there.
func readLines(path string) [][]string {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	var out [][]string
	for line := range strings.Lines(string(b)) {
		out = append(out, strings.Fields(line))
	}
	return out[min(1, len(out)):]
}

// unixListens reads Num RefCount Protocol Flags Type St Inode Path.
func unixListens(lines [][]string, mine map[string]bool, root string) []string {
	const accepts = "00010000"
	var out []string
	for _, f := range lines {
		if len(f) < 8 || f[3] != accepts || !mine[f[6]] {
			continue
		}
		switch name := f[7]; name[0] {
		case '/':
			out = append(out, root+name)
		case '@':
			out = append(out, name)
		}
	}
	return out
}

// tcpListens reads sl local_address rem_address st … inode, where an address is
// hexadecimal in the order of the machine.
func tcpListens(lines [][]string, mine map[string]bool) []string {
	const listen = "0A"
	var out []string
	for _, f := range lines {
		if len(f) < 10 || f[3] != listen || !mine[f[9]] {
			continue
		}
		ip, port, _ := strings.Cut(f[1], ":")
		a, err1 := strconv.ParseUint(ip, 16, 32)
		p, err2 := strconv.ParseUint(port, 16, 16)
		addr := netip.AddrFrom4([4]byte{byte(a), byte(a >> 8), byte(a >> 16), byte(a >> 24)})
		if err1 == nil && err2 == nil && addr.IsLoopback() {
			out = append(out, netip.AddrPortFrom(addr, uint16(p)).String())
		}
	}
	return out
}

func sameFile(a, b string) bool {
	x, err1 := os.Stat(a)
	y, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(x, y)
}
