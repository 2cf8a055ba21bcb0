package swarm

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// host is what a plan must know of the machine.
type host struct {
	fdLimit           int // descriptors of one table
	fdsOpen           int // of them, open now
	portLow, portHigh int
	fileNr, fileMax   int64 // open files of the machine
	freeBytes         int64
}

func readHost() (host, error) {
	var h host
	var lim unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		return h, fmt.Errorf("read RLIMIT_NOFILE: %w", err)
	}
	h.fdLimit = int(min(lim.Cur, 1<<30))
	if fds, err := os.ReadDir("/proc/self/fd"); err == nil {
		h.fdsOpen = len(fds)
	}
	root := procfs.Host()
	h.portLow, h.portHigh = 32768, 60999
	if v := root.Numbers("proc/sys/net/ipv4/ip_local_port_range"); len(v) == 2 {
		h.portLow, h.portHigh = int(v[0]), int(v[1])
	}
	if v := root.Numbers("proc/sys/fs/file-nr"); len(v) == 3 {
		h.fileNr, h.fileMax = v[0], v[2]
	}
	used, limit := root.Self().Cgroups().TightestMemory()
	if limit == 0 {
		return h, errors.New("read free memory: /proc/meminfo is missing or hidden")
	}
	h.freeBytes = limit - used
	return h, nil
}
