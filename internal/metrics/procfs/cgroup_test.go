package procfs

import (
	"testing"
	"testing/fstest"
)

// cgroupsOf takes pairs of a name below /sys/fs/cgroup and its text.
func cgroupsOf(groups, meminfo string, files ...string) Cgroups {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/meminfo": {Data: []byte(meminfo)}}
	for i := 0; i < len(files); i += 2 {
		root["sys/fs/cgroup/"+files[i]] = &fstest.MapFile{Data: []byte(files[i+1])}
	}
	return FS{root}.Self().Cgroups()
}

func TestResourceLimits(t *testing.T) {
	f := func(groups string, wantQuota float64, wantUsed, wantLimit int64, files ...string) {
		t.Helper()
		c := cgroupsOf(groups, "MemTotal: 4 kB\nMemAvailable: 3 kB\n", files...)
		used, limit := c.TightestMemory()
		if c.CPUQuota() != wantQuota || used != wantUsed || limit != wantLimit {
			t.Errorf("got %v cores, and %d of %d bytes", c.CPUQuota(), used, limit)
		}
	}
	f("0::/a", 0, 1024, 4096, "a/cpu.max", "max 100000", "a/memory.max", "max")
	f("0::/a/b", 0.5, 1024, 4096, "a/b/cpu.max", "200 100", "a/cpu.max", "50 100")
	f("0::/a", 0, 70, 500, "a/memory.max", "900", "a/memory.high", "500", "a/memory.current", "100", "a/memory.stat", "active_file 10\ninactive_file 20")
	f("0::/a", 0, 1024, 4096, "a/memory.max", "4000", "a/memory.current", "100")
	f("1:cpu,cpuacct:/host/path", 0.1, 1024, 4096, "cpu,cpuacct/cpu.cfs_quota_us", "10", "cpu,cpuacct/cpu.cfs_period_us", "100")
	f("1:cpu:/\n2:memory:/a", 0, 100, 500, "cpu/cpu.cfs_quota_us", "-1", "memory/a/memory.limit_in_bytes", "500", "memory/a/memory.usage_in_bytes", "100")
}

func TestLowestMemoryLimit(t *testing.T) {
	f := func(groups, meminfo string, want int64, files ...string) {
		t.Helper()
		if got := cgroupsOf(groups, meminfo, files...).LowestMemoryLimit(); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
	const machine = "MemTotal: 4 kB"
	f("0::/a", machine, 0, "a/memory.max", "max")
	f("0::/a", machine, 0, "a/memory.max", "5000")
	f("0::/a/b", machine, 500, "a/b/memory.max", "900", "a/memory.max", "max", "a/memory.high", "500")
	f("2:memory:/host/path", "", 500, "memory/memory.limit_in_bytes", "500")
	f("2:memory:/", "", 0, "memory/memory.limit_in_bytes", "9223372036854771712")
}

func TestThrottledSeconds(t *testing.T) {
	f := func(groups string, want float64, files ...string) {
		t.Helper()
		if got := cgroupsOf(groups, "", files...).ThrottledSeconds(); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	const one, two = "nr_periods 9\nnr_throttled 3\nthrottled_time 2500000000\n", "usage_usec 1\nnr_throttled 3\nthrottled_usec 2500000\n"
	f("0::/a\n", 2.5, "a/cpu.stat", two, "cpu.stat", "throttled_usec 1")
	f("0::/host/path\n", 2.5, "cpu.stat", two)
	f("0::/a\n", 2.5, "unified/a/cpu.stat", two)
	f("3:memory:/m\n2:cpu,cpuacct:/a\n0::/\n", 2.5, "cpu,cpuacct/a/cpu.stat", one)
	f("3:memory:/m\n2:cpu,cpuacct:/a\n0::/\n", 2.5, "cpu/a/cpu.stat", one)
	f("0::/a\n", 0, "a/cpu.stat", "usage_usec 1\n")
	f("0::/a\n", 0)
	f("bad\n4:cpuset:/a\n", 0, "cpuset/a/cpu.stat", one)
}

func TestInUnit(t *testing.T) {
	f := func(groups string, want bool) {
		t.Helper()
		if cgroupsOf(groups, "").InUnit("nginx.service") != want {
			t.Errorf("want %v", want)
		}
	}
	f("0::/system.slice/nginx.service\n", true)
	f("0::/system.slice/nginx.service/workers\n", true)
	f("2:cpu:/\n1:name=systemd:/system.slice/nginx.service\n", true)
	f("0::/system.slice/my-nginx.service\n", false)
	f("0::/system.slice/pushctl-export@nginx.service\n", false)
}

func TestFrozen(t *testing.T) {
	f := func(groups, file, text string, want bool) {
		t.Helper()
		if cgroupsOf(groups, "", file, text).Frozen() != want {
			t.Errorf("want %v", want)
		}
	}
	f("0::/app\n", "app/cgroup.events", "populated 1\nfrozen 1\n", true)
	f("0::/app\n", "app/cgroup.events", "populated 1\nfrozen 0\n", false)
	f("7:freezer:/app\n0::/\n", "freezer/app/freezer.state", "FROZEN\n", true)
	f("7:freezer:/app\n0::/\n", "freezer/app/freezer.state", "THAWED\n", false)
}
