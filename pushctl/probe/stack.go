package probe

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"

	"github.com/pushfleet/pushfleet/pushctl/probe/gobin"
)

// stackDepth is how many frames the kernel keeps, as in bpf/headers/probe.h.
const stackDepth = 64

// Stack is places in the source, innermost first.
type Stack []gobin.Frame

// Site is the innermost frame of the program itself: behind the locks, the
// runtime and system calls, whose frames say only that somebody waits. Of a stack without such a
// frame it is the innermost one.
func (s Stack) Site() gobin.Frame {
	for _, f := range s {
		if !machinery(f.Func) {
			return f
		}
	}
	if len(s) > 0 {
		return s[0]
	}
	return gobin.Frame{Func: "unknown"}
}

func machinery(fn string) bool {
	return begins(fn, "sync.", "internal/sync.", "runtime.", "internal/runtime/", "syscall.", "internal/syscall/", "golang.org/x/sys/unix.")
}

// stacks returns what names the stacks of a report, each once.
func (t *Target) stacks(objs *ebpf.Collection) func(int32) Stack {
	seen := map[int32]Stack{}
	return func(id int32) Stack {
		s, ok := seen[id]
		if !ok {
			s = t.userStack(objs, id)
			seen[id] = s
		}
		return s
	}
}

// below puts functions of the kernel before the stack that called it.
func below(kernel []string, s Stack) Stack {
	var out Stack
	for _, fn := range kernel {
		out = append(out, gobin.Frame{Func: fn})
	}
	return append(out, s...)
}

// plain is a frame without its machinery, for grouping.
func plain(f gobin.Frame) string { return fmt.Sprintf("%s:%d", f.Func, f.Line) }

// userStack names the stack of a probe at a function's entry: its first address
// is where the program was, the others are where it will return to. nil if the
// stack was lost.
func (t *Target) userStack(objs *ebpf.Collection, id int32) Stack {
	var out Stack
	for i, pc := range addresses(objs, id) {
		addr := pc - t.base
		if i > 0 {
			addr--
		}
		if fs := t.Bin.Frames(addr); fs != nil {
			out = append(out, fs...)
		}
	}
	return out
}

// addresses reads a stack as the kernel keeps it.
func addresses(objs *ebpf.Collection, id int32) []uint64 {
	var raw [stackDepth]uint64
	const spare = 1 << 20 // see bpf/headers/stacks.h
	from := objs.Maps["stacks"]
	if id&spare != 0 {
		from = objs.Maps["spare"]
	}
	if id < 0 || from.Lookup(uint32(id&^spare), &raw) != nil {
		return nil
	}
	for i, pc := range raw {
		if pc == 0 {
			return raw[:i]
		}
	}
	return raw[:]
}

// ranked are the values of a map, the largest first, and equal ones by their keys
// so that one report always looks the same.
func ranked[T any](at map[string]*T, size func(*T) float64) []T {
	out := []T{}
	for _, key := range slices.Sorted(maps.Keys(at)) {
		out = append(out, *at[key])
	}
	sortBy(out, size)
	return out
}

// sortBy puts the largest first.
func sortBy[T any](s []T, key func(*T) float64) {
	slices.SortStableFunc(s, func(a, b T) int { return cmp.Compare(key(&b), key(&a)) })
}

// KernelFrames is how many functions of the kernel name a site there.
const KernelFrames = 3

// kernelSymbols are the functions of the kernel in order of their addresses.
type kernelSymbols []kernelSymbol

type kernelSymbol struct {
	addr uint64
	name string
}

// kernelNames reads the names of the kernel's functions.
func kernelNames() (kernelSymbols, error) {
	f, err := os.Open("/proc/kallsyms")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readSymbols(f)
}

func readSymbols(r io.Reader) (kernelSymbols, error) {
	var out kernelSymbols
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 3 || f[1] != "t" && f[1] != "T" {
			continue
		}
		addr, err := strconv.ParseUint(f[0], 16, 64)
		if err != nil {
			return nil, fmt.Errorf("/proc/kallsyms: %w", err)
		}
		if addr != 0 {
			out = append(out, kernelSymbol{addr, f[2]})
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("/proc/kallsyms: %w", err)
	}
	if len(out) == 0 {
		return nil, &Refusal{"the kernel hides its symbol addresses", "run pushctl with sudo, give it CAP_SYSLOG, or set kernel.kptr_restrict to 1", nil}
	}
	slices.SortFunc(out, func(a, b kernelSymbol) int { return cmp.Compare(a.addr, b.addr) })
	return out, nil
}

func (ks kernelSymbols) name(addr uint64) string {
	i, found := slices.BinarySearchFunc(ks, addr, func(s kernelSymbol, a uint64) int { return cmp.Compare(s.addr, a) })
	if !found {
		i--
	}
	if i < 0 {
		return "unknown" // the address itself must not leave the probe service
	}
	return ks[i].name
}

// stack names a stack of the kernel.
func (ks kernelSymbols) stack(objs *ebpf.Collection, id int32) []string {
	if ks == nil {
		return nil
	}
	var out []string
	for _, pc := range addresses(objs, id) {
		out = append(out, ks.name(pc))
	}
	return out
}

// withoutProbe removes the frames from a tracepoint to the probe. The probe's own frame cannot be recognized
// by name: unless the kernel lists eBPF programs, that frame gets the name of an unrelated function.
func withoutProbe(frames []string) []string {
	isProbe := func(name string) bool {
		return begins(name, "bpf_", "__bpf_", "__traceiter_", "__probestub_", "trace_contention_")
	}
	i := max(0, slices.IndexFunc(frames, func(name string) bool { return begins(name, "bpf_trace_run", "__bpf_trace_") }))
	for i < len(frames) && isProbe(frames[i]) {
		i++
	}
	return frames[i:]
}

// KernelSite is the functions that name a site in the kernel, innermost first:
// the first ones behind those of the lock itself.
func (s *Site) KernelSite() []string { return kernelSite(s.Frames) }

func kernelSite(frames []string) []string {
	i := 0
	for i < len(frames)-1 && lockFrame(frames[i]) {
		i++
	}
	return frames[i:min(len(frames), i+KernelFrames)]
}

// lockFrame tells functions that only take a lock.
func lockFrame(name string) bool {
	return begins(name, "__pv_queued", "pv_queued", "native_queued", "queued_", "_raw_", "do_raw_", "rwsem_", "down_", "__down", "up_", "mutex_lock", "__mutex_lock", "rt_mutex", "__rt_mutex", "percpu_down", "__percpu_down")
}

// begins tells whether a name has one of some beginnings.
func begins(name string, with ...string) bool {
	return slices.ContainsFunc(with, func(w string) bool { return strings.HasPrefix(name, w) })
}
