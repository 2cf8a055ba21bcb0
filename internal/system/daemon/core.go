package daemon

import (
	"os"

	"golang.org/x/sys/unix"
)

// HonourCoreLimit keeps the memory of the process, with its keys, out of core dumps if the
// core limit asks for none. The kernel ignores a limit of 0 when it passes dumps to a
// program (core(5)). Unlike PR_SET_DUMPABLE, the filter leaves /proc/PID readable for the
// tools of the same user. Without /proc nothing changes.
func HonourCoreLimit() {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_CORE, &limit) == nil && limit.Cur <= 1 {
		_ = os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0)
	}
}
