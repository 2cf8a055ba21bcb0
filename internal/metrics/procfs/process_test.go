package procfs

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"
)

func TestLookup(t *testing.T) {
	const table Table = "Pss_Anon: 1 kB\nPss:\t2 kB\noom_kill 3\nName:\tpushd\nempty:\n"
	f := func(key string, want int64, found bool) {
		t.Helper()
		if got, ok := table.Lookup(key); got != want || ok != found {
			t.Errorf("got %d, %v", got, ok)
		}
	}
	f("Pss", 2048, true)
	f("oom_kill", 3, true)
	f("oom", 0, false)
	f("Name", 0, false)
	f("empty", 0, false)
}

func TestThisProcess(t *testing.T) {
	all, err := Host().Processes()
	i := slices.IndexFunc(all, func(p Process) bool { return p.ID == os.Getpid() })
	if err != nil || i < 0 {
		t.Fatalf("not among %d processes: %v", len(all), err)
	}
	p := all[i]
	if stat, err := p.Stat(); err != nil || stat.Parent != os.Getppid() || stat.Stopped {
		t.Errorf("%+v, %v", stat, err)
	}
	if threads, err := p.Threads(); err != nil || len(threads) < 2 {
		t.Errorf("%d threads, %v", len(threads), err)
	}
	resident, _ := p.Resident()
	files, _ := p.HardLimit("Max open files")
	if resident < 1<<20 || files < 64 || !slices.Equal(p.Args(), os.Args) {
		t.Errorf("%d bytes, %d files, %q", resident, files, p.Args())
	}
	if _, err := Host().Process(1 << 23).Stat(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a process that cannot exist: %v", err)
	}
}

// A process chooses its own name, which may imitate the other fields.
func FuzzParseStat(f *testing.F) {
	f.Add("nginx")
	f.Add("a) Z 1 (b\n")
	f.Fuzz(func(t *testing.T, name string) {
		_, _ = parseStat(name)
		got, err := parseStat("12 (" + name + ") T 7 1 1 0 -1 0 0 0 0 0 150 50 0 0 20 0 1 0 999 0 0\n")
		if want := (Stat{Name: name, Stopped: true, Parent: 7, CPUSeconds: 2, Started: 999}); got != want || err != nil {
			t.Errorf("%q: %+v, %v", name, got, err)
		}
	})
}
