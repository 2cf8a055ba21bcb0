package figures

import (
	"fmt"
	"os"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

// kernelSources are all files of the kernel that are read.
func kernelSources(cores int, whole func([]byte) bool) []*source {
	return []*source{
		cpuSource(cores), waitSource(),
		pressureSource("cpu", "a core"), pressureSource("memory", "memory"), pressureSource("io", "a disk"),
		memorySource(), pagesSource(), diskSource(whole),
		deviceSource(), protocolSource(), extendedSource(), socketSource(), softnetSource(),
	}
}

// coresMax bounds the cores that have fields of their own; all are in the sum.
const coresMax = 128

// cpuSource reads /proc/stat. The kernel counts in ticks of 10 ms: one a second
// is 1 % of a core.
func cpuSource(cores int) *source {
	modes := []struct{ mode, help string }{
		{"user", "in user mode, nice included, in % of one core."}, {"user", ""}, // nice
		{"system", "in the kernel."}, {"idle", "idle."}, {"iowait", "idle, waiting for disk I/O."},
		{"irq", "in hardware interrupts."}, {"softirq", "in soft interrupts, which do most network processing."},
		{"steal", "stolen by other virtual machines on the host."},
	}
	var table []column
	for i, m := range modes {
		table = append(table, column{fmt.Sprint("cpu ", i+1),
			kernel("cpu."+m.mode, `pushd_host_cpu_seconds_total{mode="`+m.mode+`"}`, "%", record.Counter, 0, "All cores "+m.help)})
	}
	one := func(key, name, metric string, kind record.Kind, help string) {
		table = append(table, column{key, kernel(name, metric, "", kind, 0, help)})
	}
	one("intr", "kernel.interrupts", "", record.Counter, "Hardware interrupts.")
	one("ctxt", "kernel.switches", "pushd_host_context_switches_total", record.Counter, "Context switches on the machine.")
	one("processes", "kernel.forks", "", record.Counter, "Processes and threads created.")
	one("softirq", "kernel.softirqs", "", record.Counter, "Soft interrupts.")
	one("procs_running", "cpu.runnable", "pushd_host_runnable_threads", record.Peak, "Threads that run or wait for a core: the run queue.")
	one("procs_blocked", "cpu.blocked", "", record.Peak, "Threads that wait for a disk.")
	for core := range min(cores, coresMax) {
		for i, m := range modes {
			if m.mode != "idle" && m.mode != "iowait" && m.mode != "steal" {
				table = append(table, column{fmt.Sprintf("cpu%d %d", core, i+1), kernel(fmt.Sprintf("cpu%d.%s", core, m.mode), "", "%", record.Counter, 0, "")})
			}
		}
	}
	return named("stat", table, firstWord)
}

// waitSource reads /proc/schedstat, if the kernel keeps it.
func waitSource() *source {
	return named("schedstat", []column{{"cpu 8", kernel("cpu.wait", "pushd_host_cpu_wait_seconds_total", "%", record.Counter, 1e-7,
		"Time that threads of the machine waited for a core, in % of one core.")}},
		func(line []byte) (name, rest []byte) {
			name, rest = cutWord(line)
			return name[:min(3, len(name))], rest // any core
		})
}

// pressureSource reads one file of /proc/pressure: µs of a second in which
// some, or all, of the threads that could run stalled.
func pressureSource(what, help string) *source {
	part := func(key, name, metric, who string) column {
		return column{key, kernel(name, metric, "%", record.Counter, 1e-4, "Share of the time in which "+who+" threads waited for "+help+" (PSI).")}
	}
	return named("pressure/"+what, []column{
		part("some 4", "stall."+what, `pushd_host_stall_seconds_total{for="`+what+`"}`, "some"),
		part("full 4", "stall."+what+"_full", "", "all")}, firstWord)
}

// memorySource reads /proc/meminfo, which is in KiB.
func memorySource() *source {
	g := func(key, name, metric, help string) column {
		return column{key, kernel("mem."+name, metric, "B", record.Gauge, 1024, help)}
	}
	return named("meminfo", []column{
		g("MemTotal", "total", "pushd_host_memory_bytes", "Memory of the machine."),
		g("MemAvailable", "available", "pushd_host_memory_available_bytes", "Memory available without swapping."),
		g("MemFree", "free", "", "Unused memory."),
		g("Cached", "cached", "", "Page cache."),
		g("Dirty", "dirty", "", "Dirty pages that wait to be written to disk."),
		g("Slab", "slab", "", "Kernel slab memory, which includes sockets."),
		g("SwapFree", "swap_free", "", "Free swap space."),
	}, firstWord)
}

// pagesSource reads /proc/vmstat.
func pagesSource() *source {
	c := func(key, name, help string) column {
		return column{key, kernel("mem."+name, "", "", record.Counter, 0, help)}
	}
	const stalls = "Allocations that had to free memory first."
	return named("vmstat", []column{
		c("pgfault", "faults", "Page faults of the machine."),
		c("pgmajfault", "major_faults", "Page faults that waited for a disk."),
		c("pswpin", "swap_in", "Pages read from swap."),
		c("pswpout", "swap_out", "Pages written to swap."),
		c("pgscan_direct", "scans", "Pages scanned by direct reclaim."),
		c("allocstall_dma", "stalls", stalls), c("allocstall_dma32", "stalls", stalls),
		c("allocstall_normal", "stalls", stalls), c("allocstall_movable", "stalls", stalls),
		c("oom_kill", "oom_kills", "Processes killed by the OOM killer."),
	}, firstWord)
}

// diskSource reads /proc/diskstats. whole tells which names are disks rather
// than parts or layers of them.
func diskSource(whole func(name []byte) bool) *source {
	c := func(key, name, unit string, scale float64, help string) column {
		return column{key, kernel("disk."+name, "", unit, record.Counter, scale, help)}
	}
	disk := []byte("disk")
	return named("diskstats", []column{
		c("disk 1", "reads", "", 0, "Reads of all disks."), c("disk 3", "read_bytes", "B", 512, "Bytes read from all disks."),
		c("disk 5", "writes", "", 0, "Writes of all disks."), c("disk 7", "write_bytes", "B", 512, "Bytes written to all disks."),
		c("disk 10", "busy", "%", 0.1, "Time with I/O in progress, summed over all disks."),
	}, func(line []byte) (name, rest []byte) {
		_, line = cutWord(line)
		_, line = cutWord(line)
		if name, rest = cutWord(line); whole(name) {
			return disk, rest
		}
		return nil, nil
	})
}

// deviceSource reads /proc/net/dev: the loopback by itself, all others
// together.
func deviceSource() *source {
	var table []column
	c := func(key string, i int, name, metric, unit, help string) {
		table = append(table, column{fmt.Sprint(key, " ", i), kernel(name, metric, unit, record.Counter, 0, help)})
	}
	for _, d := range []struct {
		from        int // first column
		short, long string
	}{{1, "rx", "received"}, {9, "tx", "sent"}} {
		c("device", d.from, "net."+d.short+"_bytes", "pushd_host_"+d.long+"_bytes_total", "B", "Bytes "+d.long+", excluding loopback.")
		c("device", d.from+1, "net."+d.short+"_packets", "", "", "Packets "+d.long+".")
		c("device", d.from+2, "net."+d.short+"_errors", "", "", "Packets that were damaged when "+d.long+".")
		c("device", d.from+3, "net."+d.short+"_drops", "", "", "Packets that were to be "+d.long+" and dropped.")
	}
	c("lo", 1, "lo.bytes", "", "B", "Bytes sent over the loopback interface.")
	c("lo", 2, "lo.packets", "", "", "Packets sent over the loopback interface.")
	device := []byte("device")
	return named("self/net/dev", table, func(line []byte) (name, rest []byte) {
		if name, rest = firstWord(line); string(name) != "lo" {
			name = device // or a heading, which has no numbers
		}
		return name, rest
	})
}

// protocolSource reads /proc/net/snmp.
func protocolSource() *source {
	return headed("self/net/snmp", []column{
		tcp("Tcp.CurrEstab", "established", "", record.Gauge, "Open TCP connections on the machine."),
		tcp("Tcp.ActiveOpens", "dials", "", record.Counter, "Outgoing TCP connections opened."),
		tcp("Tcp.PassiveOpens", "accepts", "", record.Counter, "Incoming TCP connections opened."),
		tcp("Tcp.AttemptFails", "failed", "", record.Counter, "Failed TCP connection attempts."),
		tcp("Tcp.EstabResets", "resets", "", record.Counter, "Open connections that were reset."),
		tcp("Tcp.InSegs", "segments_in", "", record.Counter, "Segments received."),
		tcp("Tcp.OutSegs", "segments_out", "segments_out_total", record.Counter, "Segments sent."),
		tcp("Tcp.RetransSegs", "retransmits", "retransmits_total", record.Counter, "Segments retransmitted."),
		tcp("Tcp.InErrs", "errors", "", record.Counter, "Segments received that were damaged."),
		tcp("Tcp.OutRsts", "resets_out", "", record.Counter, "Resets sent."),
	})
}

// tcp is a number of TCP by the kernel's name of it; metric is what follows
// pushd_host_tcp_ in /metrics.
func tcp(key, name, metric string, kind record.Kind, help string) column {
	if metric != "" {
		metric = "pushd_host_tcp_" + metric
	}
	return column{key, kernel("tcp."+name, metric, "", kind, 0, help)}
}

// extendedSource reads /proc/net/netstat.
func extendedSource() *source {
	return headed("self/net/netstat", []column{
		tcp("TcpExt.ListenOverflows", "listen_overflows", "", record.Counter, "Connections that found an accept queue full."),
		tcp("TcpExt.ListenDrops", "listen_drops", "listen_drops_total", record.Counter, "Connections that a listener dropped for any reason."),
		tcp("TcpExt.SyncookiesSent", "syn_cookies", "", record.Counter, "SYN cookies sent because a SYN queue was full."),
		tcp("TcpExt.TCPTimeouts", "timeouts", "", record.Counter, "Retransmission timeouts."),
		tcp("TcpExt.TCPSynRetrans", "syn_retransmits", "", record.Counter, "SYN segments retransmitted."),
		tcp("TcpExt.TCPLostRetransmit", "lost_retransmits", "", record.Counter, "Retransmitted segments that were lost again."),
		tcp("TcpExt.TCPBacklogDrop", "backlog_drops", "", record.Counter, "Segments dropped because their socket was busy and its backlog full."),
		tcp("TcpExt.TCPRcvQDrop", "receive_drops", "", record.Counter, "Segments dropped because the receive buffer was full."),
		tcp("TcpExt.TCPFromZeroWindowAdv", "windows_opened", "", record.Counter, "Times that a local receive window reopened."),
		tcp("TcpExt.TCPToZeroWindowAdv", "windows_closed", "", record.Counter, "Times that a local receive window closed."),
		tcp("TcpExt.TCPWantZeroWindowAdv", "windows_tight", "", record.Counter, "Times that a local receive window should have closed."),
		tcp("TcpExt.TCPMemoryPressures", "memory_pressures", "memory_pressures_total", record.Counter, "Times that TCP came near its memory limit (tcp_mem)."),
		tcp("TcpExt.TCPAbortOnMemory", "memory_aborts", "", record.Counter, "Connections aborted for lack of memory."),
		tcp("TcpExt.TCPOFOQueue", "out_of_order", "", record.Counter, "Segments received out of order."),
		tcp("TcpExt.TCPDSACKRecv", "needless_retransmits", "", record.Counter, "Spurious retransmissions."),
	})
}

// socketSource reads /proc/net/sockstat.
func socketSource() *source {
	g := func(key, name, metric, unit string, scale float64, help string) column {
		return column{key, kernel(name, metric, unit, record.Gauge, scale, help)}
	}
	return named("self/net/sockstat", []column{
		g("sockets 2", "sockets", "pushd_host_sockets", "", 0, "Sockets of all kinds in this network namespace."),
		g("TCP 2", "tcp.in_use", "", "", 0, "TCP sockets that are open."),
		g("TCP 4", "tcp.orphans", "", "", 0, "Orphaned TCP sockets."),
		g("TCP 6", "tcp.time_wait", "", "", 0, "TCP sockets in TIME_WAIT."),
		g("TCP 8", "tcp.allocated", "", "", 0, "Allocated TCP sockets."),
		g("TCP 10", "tcp.memory", "pushd_host_tcp_memory_bytes", "B", float64(os.Getpagesize()), "Memory of TCP buffers."),
	}, firstWord)
}

// softnetSource reads /proc/net/softnet_stat, a line of hex per core.
func softnetSource() *source {
	c := func(key, name, metric, help string) column {
		return column{key, kernel("net."+name, metric, "", record.Counter, 0, help)}
	}
	core := []byte("core")
	s := named("self/net/softnet_stat", []column{
		c("core 1", "processed", "", "Packets processed from network devices."),
		c("core 2", "backlog_drops", "pushd_host_backlog_drops_total", "Packets dropped because a core's backlog was full."),
		c("core 3", "squeezed", "", "Times that a core had more packets than its budget."),
	}, func(line []byte) (name, rest []byte) { return core, line })
	s.base = 16
	return s
}
