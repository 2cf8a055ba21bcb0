package prom

import (
	"encoding/binary"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// Process writes what the kernel tells of this process, under the names that
// every Prometheus client uses, so that dashboards made for those work. What
// cannot be read is 0.
func (p *Page) Process(started time.Time) {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r) // errs on bad arguments only
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	p.Counter("process_cpu_seconds_total", "CPU time in user and kernel mode.", float64(r.Utime.Nano()+r.Stime.Nano())/1e9)
	p.Gauge("process_open_fds", "Open file descriptors.", float64(new(FDs).Open(0)))
	p.Gauge("process_max_fds", "Limit of open file descriptors.", float64(limit.Cur))
	p.Gauge("process_resident_memory_bytes", "Resident memory of the process (RSS), with shared pages counted in full.", float64(Resident()))
	p.Gauge("process_start_time_seconds", "Unix time at which the process started.", float64(started.UnixMilli())/1e3)
	p.Gauge("go_goroutines", "Goroutines.", float64(runtime.NumGoroutine()))
	p.Info("go_info", "Always 1; the label is the Go version of the build.", "version", runtime.Version())
}

// FDs counts the open descriptors of the process. The zero value is ready; it
// has one owner.
type FDs struct {
	dir           string // "" is /proc/self/fd
	counted, then int64
	next          time.Time
}

// countShare bounds the time that counting may take, as one part of so many.
const countShare = 1000

// Open returns how many there are. Linux 6.2 and later tell it as the size of
// the directory. Older ones have to be read, which takes a second for a million:
// in between conns, the number of connections, says how many have come and gone.
func (f *FDs) Open(conns int64) int64 {
	dir := f.dir
	if dir == "" {
		dir = "/proc/self/fd"
	}
	var st unix.Stat_t
	if unix.Stat(dir, &st) == nil && st.Size > 0 {
		return st.Size
	}
	if began := time.Now(); !began.Before(f.next) {
		f.counted, f.then = entries(dir), conns
		f.next = began.Add(countShare * time.Since(began))
	}
	return max(0, f.counted+conns-f.then)
}

// entries counts what a directory holds without making any names.
func entries(dir string) (n int64) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	buf := make([]byte, 32<<10)
	for {
		end, err := unix.ReadDirent(fd, buf)
		if err != nil || end <= 0 {
			return max(0, n-3) // ".", ".." and fd itself
		}
		for at := 0; at < end; n++ {
			at += int(binary.NativeEndian.Uint16(buf[at+16:])) // d_reclen
		}
	}
}

// Resident is the memory of the process that is not swapped out, in bytes, 0 if
// it is not known.
func Resident() int64 {
	resident, _ := procfs.Host().Self().Resident()
	return resident
}
