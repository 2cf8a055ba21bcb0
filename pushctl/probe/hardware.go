package probe

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// Hardware is what the processor counted for a process, in user and kernel mode. A count is nil if it is unavailable.
type Hardware struct {
	Cycles       *uint64 `json:"cycles"`
	Instructions *uint64 `json:"instructions"`
	CacheMisses  *uint64 `json:"cache_misses"`          // usually of the last-level cache
	Unavailable  string  `json:"unavailable,omitempty"` // why a count is nil
}

// countHardware starts the counters. Call the returned function once, to read and release them.
func countHardware(pid int) (stop func() Hardware) {
	cycles := startCounter(pid, unix.PERF_TYPE_HARDWARE, unix.PERF_COUNT_HW_CPU_CYCLES)
	instructions := startCounter(pid, unix.PERF_TYPE_HARDWARE, unix.PERF_COUNT_HW_INSTRUCTIONS)
	misses := startCounter(pid, unix.PERF_TYPE_HARDWARE, unix.PERF_COUNT_HW_CACHE_MISSES)
	return func() Hardware {
		var h Hardware
		read := func(c *counter) *uint64 {
			n, err := c.stop()
			if err != nil {
				h.Unavailable = err.Error()
				return nil
			}
			return &n
		}
		h.Cycles, h.Instructions, h.CacheMisses = read(cycles), read(instructions), read(misses)
		return h
	}
}

// counter counts one perf event in all threads of a process, including threads that start later.
type counter struct {
	threads []int // descriptors
	err     error
}

func startCounter(pid int, kind uint32, event uint64) *counter {
	attr := unix.PerfEventAttr{Type: kind, Config: event, Bits: unix.PerfBitInherit,
		Read_format: unix.PERF_FORMAT_TOTAL_TIME_ENABLED | unix.PERF_FORMAT_TOTAL_TIME_RUNNING}
	attr.Size = uint32(unsafe.Sizeof(attr))
	tasks, err := procfs.Host().Process(pid).Threads()
	c := &counter{err: err}
	for _, task := range tasks {
		fd, err := unix.PerfEventOpen(&attr, task.ID, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
		switch err {
		case nil:
			c.threads = append(c.threads, fd)
		case unix.ESRCH: // the thread has exited
		case unix.ENOENT, unix.ENODEV, unix.EOPNOTSUPP:
			c.err = errors.New("this machine does not provide them, as is common in VMs")
		default:
			c.err = perfNeeds(err)
		}
	}
	return c
}

// stop releases the counter. The count is extrapolated over any time in which other events had the hardware.
func (c *counter) stop() (uint64, error) {
	var count, enabled, running uint64
	for _, fd := range c.threads {
		var b [24]byte
		_, err := unix.Read(fd, b[:])
		if err != nil {
			c.err = fmt.Errorf("read a counter: %w", err)
		}
		unix.Close(fd)
		count += binary.NativeEndian.Uint64(b[:])
		enabled += binary.NativeEndian.Uint64(b[8:])
		running += binary.NativeEndian.Uint64(b[16:])
	}
	switch {
	case c.err != nil || enabled == 0:
		return 0, c.err
	case running == 0:
		return 0, errors.New("other programs are using all counters")
	}
	return uint64(float64(count) * float64(enabled) / float64(running)), nil
}
