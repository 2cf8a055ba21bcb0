package figures

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

// procTexts are the files of a small machine with two cores.
func procTexts(t *testing.T) map[string]string {
	t.Helper()
	texts, root := map[string]string{}, os.DirFS("testdata/proc")
	if err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(root, name)
		texts[name] = string(text)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return texts
}

// kernelNumbers are the figures of the kernel's files as records hold them,
// those without a number left out.
func kernelNumbers(t *testing.T, texts map[string]string) (map[string]int64, *Taker) {
	t.Helper()
	proc, blocks := t.TempDir(), "testdata/block"
	for name, text := range texts {
		path := filepath.Join(proc, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	taker := New(Config{Proc: proc, Blocks: blocks, Node: func(context.Context, *Sample) {}})
	taker.kernel = kernelSources(2, disks(blocks))
	t.Cleanup(taker.Close)
	s := new(Sample)
	taker.readKernel(s)
	got, i := map[string]int64{}, 0
	for _, k := range taker.kernel {
		for _, f := range k.figures {
			if v := s.kernel[i]; v != record.Missing {
				got[f.Name] = v
			}
			i++
		}
	}
	return got, taker
}

func TestKernel(t *testing.T) {
	got, _ := kernelNumbers(t, procTexts(t))
	want := map[string]int64{
		"cpu.user": 105, "cpu.system": 60, "cpu.idle": 900, "cpu.iowait": 7, "cpu.irq": 1, "cpu.softirq": 30, "cpu.steal": 2,
		"cpu0.user": 55, "cpu0.system": 30, "cpu0.irq": 1, "cpu0.softirq": 10, "cpu1.user": 50, "cpu1.system": 30, "cpu1.irq": 0, "cpu1.softirq": 20,
		"kernel.interrupts": 3216580, "kernel.switches": 6772000, "kernel.forks": 4321, "kernel.softirqs": 777, "cpu.runnable": 3, "cpu.blocked": 1,
		"cpu.wait": 3000, "stall.cpu": 404798490, "stall.cpu_full": 12, "stall.memory": 8, "stall.memory_full": 4,
		"mem.total": 8000, "mem.free": 1000, "mem.available": 5000, "mem.cached": 300, "mem.dirty": 4, "mem.slab": 77, "mem.swap_free": 0,
		"mem.faults": 123, "mem.major_faults": 4, "mem.stalls": 11, "mem.oom_kills": 1,
		"disk.reads": 10, "disk.read_bytes": 200, "disk.writes": 40, "disk.write_bytes": 600, "disk.busy": 80,
		"lo.bytes": 1000, "lo.packets": 10,
		"net.rx_bytes": 550, "net.rx_packets": 6, "net.rx_errors": 1, "net.rx_drops": 2, "net.tx_bytes": 770, "net.tx_packets": 8, "net.tx_errors": 3, "net.tx_drops": 4,
		"tcp.dials": 11, "tcp.accepts": 12, "tcp.established": 13, "tcp.retransmits": 14, "tcp.segments_out": 15,
		"tcp.syn_cookies": 1, "tcp.listen_overflows": 2, "tcp.listen_drops": 3, "tcp.memory_pressures": 4,
		"sockets": 17, "tcp.in_use": 1, "tcp.orphans": 2, "tcp.time_wait": 39, "tcp.allocated": 169, "tcp.memory": 4,
		"net.processed": 256, "net.backlog_drops": 1, "net.squeezed": 5,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// TestAFileThatIsHiddenIsAGap is what ProcSubset=pid does to /proc.
func TestAFileThatIsHiddenIsAGap(t *testing.T) {
	texts := procTexts(t)
	for name := range texts {
		if !strings.HasPrefix(name, "self/") {
			delete(texts, name)
		}
	}
	got, s := kernelNumbers(t, texts)
	if got["net.rx_bytes"] != 550 {
		t.Errorf("what is not hidden: %v", got)
	}
	if _, ok := got["cpu.user"]; ok {
		t.Error("cpu.user has a number from nowhere")
	}
	var files []string
	for _, g := range s.Gaps() {
		files = append(files, g.Path)
		if !strings.Contains(g.Why, "ProcSubset=pid") || len(g.Fields) == 0 {
			t.Errorf("%s: %q %v", g.Path, g.Why, g.Fields)
		}
	}
	if diff := cmp.Diff([]string{"stat", "schedstat", "pressure/cpu", "pressure/memory", "pressure/io", "meminfo", "vmstat", "diskstats"}, files); diff != "" {
		t.Error(diff)
	}
}

// TestTextsThatNobodyExpects must not break anything: kernels change.
func TestTextsThatNobodyExpects(t *testing.T) {
	for _, text := range []string{"", "\n", "cpu", "cpu \ncpu9999999999999999999999 1 2 3\ncpu-1 4\n", "a", "a b", "Tcp:\n", "Tcp: A B\n", "Tcp: CurrEstab\nTcp:\n",
		"TCP: inuse\n", "some total=\nfull total=x\nmore total=1\n", strings.Repeat("x ", 1000), "intr\nctxt -1\n", "lo:", "99999999999999999999999999"} {
		texts := procTexts(t)
		for name := range texts {
			texts[name] = text
		}
		kernelNumbers(t, texts)
	}
}

func TestALongFileIsReadWhole(t *testing.T) {
	texts := procTexts(t)
	texts["vmstat"] = strings.Repeat("nothing_of_ours 1\n", 20_000) + "pgfault 77\n"
	if got, _ := kernelNumbers(t, texts); got["mem.faults"] != 77 {
		t.Errorf("behind 360 KB: %d", got["mem.faults"])
	}
}

// TestThisMachine reads the real files: what is there must make sense.
func TestThisMachine(t *testing.T) {
	if _, err := os.Stat("/proc/stat"); err != nil {
		t.Skip("no /proc/stat: ", err)
	}
	taker := New(Config{Node: func(context.Context, *Sample) {}})
	defer taker.Close()
	at := record.Schema{Fields: taker.Fields()}
	v := make([]int64, len(at.Fields))
	taker.Row(taker.Now(t.Context(), true), nil, v)
	for _, name := range []string{"cpu.user", "cpu.idle", "cpu0.user", "kernel.switches", "mem.total", "mem.faults", "lo.bytes", "process.rss", "process.user", "go.goroutines", "go.heap", "go.scheds"} {
		if v := v[at.Index(name)]; v < 0 || v == 0 && name != "lo.bytes" && name != "process.user" {
			t.Errorf("%s is %d", name, v)
		}
	}
}

func TestNamesAreOnceAndReadable(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range New(Config{}).Fields() {
		if seen[f.Name] {
			t.Errorf("%s is there twice", f.Name)
		}
		seen[f.Name] = true
		if _, err := record.NewFinder(f.Name+" > 1", 1); err != nil {
			t.Errorf("%s cannot be searched for: %v", f.Name, err)
		}
		if f.Kind != record.Counter && f.Kind != record.Gauge && f.Kind != record.Peak {
			t.Errorf("%s is a %q", f.Name, f.Kind)
		}
	}
}

func TestReasons(t *testing.T) {
	_, err := os.Open(filepath.Join(t.TempDir(), "nowhere"))
	if got := reason(err); !strings.Contains(got, "hidden") {
		t.Error(got)
	}
	if got := reason(os.ErrPermission); !strings.Contains(got, "permission") {
		t.Error(got)
	}
}
