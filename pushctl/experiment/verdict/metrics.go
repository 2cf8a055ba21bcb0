package verdict

// The metrics that an experiment measures, as names of Metric. Num and Den are
// what a second adds to the node's counters, or its level in that second.
const (
	CPUPerMessage  = "cpu_per_message"  // CPU seconds, user and system / messages offered
	MemoryPerConn  = "memory_per_conn"  // bytes without pages of files, or PSS if a node does not tell / open connections
	GCCPU          = "gc_cpu"           // CPU seconds of the collector / CPU seconds
	DeliverP50     = "deliver_p50"      // median of that second's deliveries / none
	DeliverP99     = "deliver_p99"      // 99th percentile of that second's deliveries / none
	QueueWait      = "queue_wait"       // messages queued / frames delivered: how long one waits (Little)
	Drops          = "drops"            // messages that the node counts as lost / messages offered
	GCPause        = "gc_pause"         // seconds that the world stood / collections
	SchedWait      = "sched_wait"       // 99th percentile of that second's waits of goroutines for a processor / none
	LockWait       = "lock_wait"        // seconds that goroutines waited for locks / none
	WouldWait      = "would_wait"       // writes that the socket did not take whole / writes
	SwitchesPerMsg = "switches_per_msg" // voluntary switches of threads / messages offered
	Connections    = "connections"      // open connections without long polls / none
	Received       = "received"         // messages that the clients read / the same, or with alternating windows the messages that production delivered
	Timely         = "timely"           // messages that the clients read within 1 s of the publish / as for Received
	Handled        = "handled"          // seconds from the publish until the clients had read the messages / messages that they read
)

// Metrics returns what an experiment measures. Reports keep this order, so add new metrics at the end.
func Metrics() []Metric {
	return []Metric{
		{Name: CPUPerMessage, Title: "cpu per offered", Unit: Seconds, Better: -1, Min: 0.02, Weight: 6, Unlike: 0.05, PerOffered: true},
		{Name: MemoryPerConn, Title: "memory per conn", Unit: Bytes, Better: -1, Min: 0.03, Lag: 6, Unlike: 0.1, Slack: 6e6, Level: true},
		{Name: GCCPU, Title: "gc cpu", Unit: Ratio, Better: -1, Min: 0.002, Absolute: true, Unlike: 0.1, Slack: 0.002},
		{Name: DeliverP50, Title: "deliver p50", Unit: Seconds, Better: -1, Min: 0.05, Floor: 20e-6, Unlike: 0.1, Slack: 10e-6, Gauge: true},
		{Name: DeliverP99, Title: "deliver p99", Unit: Seconds, Better: -1, Min: 0.10, Floor: 50e-6, Unlike: 0.2, Slack: 500e-6, Gauge: true},
		{Name: QueueWait, Title: "queue wait", Unit: Seconds, Better: -1, Min: 0.005, Absolute: true, Unlike: 0.15, Level: true, Exact: true},
		{Name: Drops, Title: "lost on the node", Unit: Ratio, Better: -1, Min: 0.001, Absolute: true, Unlike: 0.15, Exact: true, Messages: true, Stalls: 1},
		{Name: GCPause, Title: "gc pause", Unit: Seconds, Better: -1, Min: 0.20, Floor: 20e-6, Watch: true, Unlike: 0.5},
		{Name: SchedWait, Title: "sched wait p99", Unit: Seconds, Better: -1, Min: 0.20, Floor: 5e-6, Watch: true, Unlike: 0.5, Gauge: true},
		{Name: LockWait, Title: "lock wait", Unit: Ratio, Better: -1, Min: 0.001, Absolute: true, Watch: true, Unlike: 0.2, Gauge: true},
		{Name: WouldWait, Title: "blocked writes", Unit: Ratio, Better: -1, Min: 0.005, Absolute: true, Watch: true, Unlike: 0.2},
		{Name: SwitchesPerMsg, Title: "switches per msg", Unit: Count, Better: -1, Min: 0.05, Watch: true, Unlike: 0.15, PerOffered: true},
		{Name: Connections, Title: "connections", Unit: Count, Better: 1, Min: 0.5, Absolute: true, Unlike: 0.005, Exact: true, Gauge: true},
		{Name: Received, Title: "received", Unit: Ratio, Better: 1, Min: clearShare, Absolute: true, Exact: true, Messages: true},
		{Name: Timely, Title: "received within 1 s", Unit: Ratio, Better: 1, Min: clearShare, Absolute: true, Exact: true, Messages: true, Stalls: 2},
		{Name: Handled, Title: "publish to handled", Unit: Seconds, Better: -1, Min: 0.10, Floor: 1e-3, Watch: true, Unlike: 0.2, Slack: 1e-3},
	}
}

// Units of metrics.
const (
	Seconds = "seconds"
	Bytes   = "bytes"
	Ratio   = "ratio" // of 1
	Count   = "count"
)
