package bench

import (
	"os"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// makeRoomForPublisher keeps the publisher's schedule and connection from waiting for the clients' workers, both in Go's
// scheduler and in the kernel's.
func makeRoomForPublisher(workers int) {
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), workers+2))
	if workers > runtime.NumCPU() {
		setTimeSlice(100 * time.Microsecond)
	}
}

// setTimeSlice applies to all present and future threads of the process. Since Linux 6.12, a thread with a short slice runs
// soon after it wakes, without getting a larger share. Errors are ignored, because the lag shows whether the publisher keeps up.
func setTimeSlice(d time.Duration) {
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if attr, err := unix.SchedGetAttr(id, 0); err == nil {
			attr.Runtime = uint64(d)
			_ = unix.SchedSetAttr(id, attr, 0)
		}
	}
}
