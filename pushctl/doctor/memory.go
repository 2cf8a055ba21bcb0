package doctor

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// memory compares what is free with what the connections take.
func memory(l *look, p plan) []Finding {
	free, ok := l.Meminfo().Lookup("MemAvailable")
	if !ok {
		return unknown("memory", "proc/meminfo")
	}
	if used, ok := l.used(); ok {
		free += used // of pushd, which it has already
	}
	f := Finding{Check: "memory", State: Fine, Have: units.Bytes(free) + " free", Need: units.Bytes(p.bytes)}
	switch {
	case p.bytes > free:
		f.State = Stop
		f.Why = fmt.Sprintf("a connection takes about %s in pushd and %s in the kernel, excluding queues: use a larger machine, or plan for at most %s connections",
			units.Bytes(p.each), units.Bytes(kernelBytes), count(free/(p.each+kernelBytes)))
	case p.bytes > free/10*8:
		f.State, f.Why = Warn, "less than 20 % of the memory is left for queued messages and other uses"
	}
	return one(f)
}

// used is the resident memory of the running pushd in bytes.
func (l *look) used() (int64, bool) {
	if l.pushd == nil {
		return 0, false
	}
	return l.pushd.Resident()
}

// pageBytes is 4 KB on amd64, and 4, 16 or 64 KB on arm64.
func pageBytes() int64 { return int64(os.Getpagesize()) }

// cgroupMemory looks at the limits of pushd's control group, or of its unit
// when it does not run. It says nothing where there are none.
func cgroupMemory(l *look, p plan) (found []Finding) {
	for _, limit := range l.memoryLimits() {
		f := Finding{Check: limit.key, State: Fine, Have: units.Bytes(limit.bytes), Need: units.Bytes(p.bytes)}
		if p.bytes > limit.bytes {
			f.State, f.Why = Stop, "the unit's memory limit is too low: the kernel would kill pushd, or throttle it to a halt"
			f.Fixes = setUnit(limit.key, fmt.Sprintf("%dM", p.bytes/4*5>>20))
		}
		found = append(found, f)
	}
	return found
}

// memoryLimit is a limit by its key in a unit.
type memoryLimit struct {
	key   string
	bytes int64
}

func (l *look) memoryLimits() (out []memoryLimit) {
	if l.pushd == nil {
		total, _ := l.Meminfo().Lookup("MemTotal")
		for _, key := range []string{"MemoryMax", "MemoryHigh"} {
			if n, ok := unitBytes(l.unitSetting(key), total); ok {
				out = append(out, memoryLimit{key, n})
			}
		}
		return out
	}
	limits := l.pushd.Cgroups().MemoryLimits()
	for _, soft := range []bool{false, true} {
		lowest := memoryLimit{key: "MemoryMax"}
		if soft {
			lowest.key = "MemoryHigh"
		}
		for _, limit := range limits {
			if limit.Soft == soft && (lowest.bytes == 0 || limit.Max < lowest.bytes) {
				lowest.bytes = limit.Max
			}
		}
		if lowest.bytes != 0 {
			out = append(out, lowest)
		}
	}
	return out
}

// unitBytes reads a size as units have it: 80%, 2G, 1048576; ok is false for
// none and infinity.
func unitBytes(text string, total int64) (n int64, ok bool) {
	if text == "" {
		return 0, false
	}
	digits, shift := text[:len(text)-1], 0
	switch text[len(text)-1] {
	case '%':
		v, err := strconv.ParseFloat(digits, 64)
		return int64(v / 100 * float64(total)), err == nil && total > 0
	case 'K':
		shift = 10
	case 'M':
		shift = 20
	case 'G':
		shift = 30
	case 'T':
		shift = 40
	default:
		digits = text
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return n << shift, err == nil && n < 1<<20<<(40-shift)
}

// overcommit looks for a kernel that wants all address space to be backed.
func overcommit(l *look, _ plan) []Finding {
	mode, ok := l.sysctl("vm.overcommit_memory")
	if !ok {
		return unknown("overcommit", sysctlFile("vm.overcommit_memory"))
	}
	f := Finding{Check: "overcommit", State: Fine, Have: fmt.Sprint("mode ", mode)}
	if mode == 2 {
		f.State, f.Why = Warn, "pushd reserves far more address space than it uses, which this mode may refuse"
		f.Fixes = setSysctl("vm.overcommit_memory", 0)
	}
	return one(f)
}

func swap(l *look, _ plan) []Finding {
	total, ok := l.Meminfo().Lookup("SwapTotal")
	if !ok {
		return unknown("swap", "proc/meminfo")
	}
	f := Finding{Check: "swap", State: Fine, Have: "none"}
	if total > 0 {
		swappiness, _ := l.sysctl("vm.swappiness")
		f.Have = fmt.Sprintf("%s, swappiness %d", units.Bytes(total), swappiness)
		if swappiness > 10 {
			f.State, f.Why = Warn, "the kernel swaps out idle connections first, and a message to such a connection then waits for the disk"
			f.Fixes = setSysctl("vm.swappiness", 1)
		}
	}
	return one(f)
}

func hugePages(l *look, _ plan) []Finding {
	const file = "sys/kernel/mm/transparent_hugepage/enabled"
	text, ok := l.Text(file)
	if !ok {
		return one(Finding{Check: "huge pages", State: Fine, Have: "none"})
	}
	_, mode, _ := strings.Cut(text, "[")
	mode, _, _ = strings.Cut(mode, "]")
	f := Finding{Check: "huge pages", State: Fine, Have: mode}
	if mode == "always" {
		f.State, f.Why = Warn, "sparsely used tables then occupy whole 2 MB pages, and the kernel pauses the process to create them"
		f.Fixes = []Fix{{File: tmpfile, Line: "w /" + file + " - - - - madvise", Then: "systemd-tmpfiles --create " + tmpfile}}
	}
	return one(f)
}
