package conns

import (
	"testing"
	"testing/fstest"
)

func TestResourceLimits(t *testing.T) {
	f := func(groups string, wantQuota float64, wantUsed, wantLimit int64, files ...string) {
		t.Helper()
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/meminfo": {Data: []byte("MemTotal: 4 kB\nMemAvailable: 3 kB\n")}}
		for i := 0; i < len(files); i += 2 {
			root["sys/fs/cgroup/"+files[i]] = &fstest.MapFile{Data: []byte(files[i+1])}
		}
		quota := cpuQuota(root)
		used, limit := tightestMemory(root)
		if quota != wantQuota || used != wantUsed || limit != wantLimit {
			t.Errorf("got %v cores, and %d of %d bytes", quota, used, limit)
		}
	}
	f("0::/a", 0, 1024, 4096, "a/cpu.max", "max 100000", "a/memory.max", "max")
	f("0::/a/b", 0.5, 1024, 4096, "a/b/cpu.max", "200 100", "a/cpu.max", "50 100")
	f("0::/a", 0, 70, 500, "a/memory.max", "900", "a/memory.high", "500", "a/memory.current", "100", "a/memory.stat", "active_file 10\ninactive_file 20")
	f("0::/a", 0, 1024, 4096, "a/memory.max", "4000", "a/memory.current", "100")
	f("1:cpu,cpuacct:/host/path", 0.1, 1024, 4096, "cpu,cpuacct/cpu.cfs_quota_us", "10", "cpu,cpuacct/cpu.cfs_period_us", "100")
	f("1:cpu:/\n2:memory:/a", 0, 100, 500, "cpu/cpu.cfs_quota_us", "-1", "memory/a/memory.limit_in_bytes", "500", "memory/a/memory.usage_in_bytes", "100")
}

func TestGroupMemoryLimit(t *testing.T) {
	f := func(groups, meminfo string, want int64, files ...string) {
		t.Helper()
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/meminfo": {Data: []byte(meminfo)}}
		for i := 0; i < len(files); i += 2 {
			root["sys/fs/cgroup/"+files[i]] = &fstest.MapFile{Data: []byte(files[i+1])}
		}
		if got := GroupMemoryLimit(root); got != want {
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
