package figures

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
)

// A figure in one of the lists of this file is in /metrics, in records and in /v1/stats, and guards can
// use it. A new counter in pushdapi.Totals or pushdapi.Inbox needs no line here.

// The recorded figures are the columns of pushctl rec export, in the order node, kernel, appendix. Add a new one to
// the end of appendix, so that it moves no column.

// node lists the figures of the node itself, the most important first.
func node() []Figure {
	loops := ofLoops(conns(), messages(), queues(), times(), handshakes())
	silent := peak(level("loops.silent", "pushd_loops_silent", "", "Event loops that did not respond in time; their metrics are missing.", func(s *Sample) int { return len(s.SilentLoop) }))
	return slices.Concat(loops, []Figure{silent}, state(), process(), goRuntime(), recorder(), tee(), engine(), inbox(), store(), links(), partitions(), lastValues(), backEnd(), outcomes(), problems(), fleetWide())
}

func totals() []Figure {
	return counters(pushdapi.TotalCounters, func(s *Sample) *pushdapi.Totals { return &s.Totals })
}

// appendix lists the figures that follow those of the kernel. It ends with the counters that no list names.
func appendix() []Figure {
	named := ofLoops([]Figure{counted("unstored")}, measure(), closures(push.CloseBusy.String()), logins())
	placed := slices.Concat(node(), named)
	return append(named, ofLoops(slices.DeleteFunc(totals(), func(f Figure) bool {
		return slices.ContainsFunc(placed, func(other Figure) bool { return other.Name == f.Name && other.Metric == f.Metric })
	}))...)
}

// ofLoops joins lists of figures that the event loops supply.
func ofLoops(lists ...[]Figure) []Figure {
	all := slices.Concat(lists...)
	for i := range all {
		all[i].ofLoops = true
	}
	return all
}

// counted returns the figure of a counter in pushdapi.Totals.
func counted(name string) Figure {
	all := totals()
	return all[slices.IndexFunc(all, func(f Figure) bool { return f.Name == name })]
}

func closures(reasons ...string) []Figure {
	return each("closed", "pushd_closed_total", "reason", "Connections closed, by reason.", reasons, func(s *Sample) map[string]uint64 { return s.ClosedBy })
}

func conns() []Figure {
	protos := func(s *Sample) map[string]int64 { return s.Connections.ByProto }
	var names []string
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		names = append(names, p.String())
	}
	byProto := each("conns", "pushd_connections", "proto", "Open connections past their handshake, by protocol.", names, protos)
	for i := range byProto {
		byProto[i].Kind = record.Gauge
	}
	closed := closures(slices.DeleteFunc(push.CloseReasonNames(), func(reason string) bool { return reason == push.CloseBusy.String() })...)
	return slices.Concat([]Figure{
		level("conns", "", "", "Connections open, unfinished handshakes included.", func(s *Sample) int64 { return s.Connections.Total }),
		level("conns.handshaking", "pushd_connections_handshaking", "", "Connections whose handshake is not finished.", func(s *Sample) int64 { return s.Connections.Handshaking }),
		level("conns.sampled", "", "", "Connections that a tee is mirroring.", func(s *Sample) int64 { return s.Connections.Sampled }),
		level("users", "pushd_users", "", "Users with a connection.", func(s *Sample) int64 { return s.Users }),
		level("groups", "pushd_groups", "", "Groups with a member.", func(s *Sample) int64 { return s.Groups }),
		counted("accepts"),
		counted("accept_errors"),
		total("closed", "", "", "Connections closed.", func(s *Sample) uint64 { return sum(s.ClosedBy) }),
		counted("upgrades"),
		level("knobs.revision", "pushd_knob_revision", "", "Knob changes on this node since it started.", func(s *Sample) uint64 { return s.KnobRevision }),
		level("knobs.fleet_revision", "pushd_knob_fleet_revision", "", "Keeper revision that the node has applied; 0 without keepers.", func(s *Sample) uint64 { return s.Follow.Revision }),
	}, byProto,
		rates("accepts", "pushd_accepted_rate", "Connections accepted per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Connections.Accepted }),
		rates("closed", "pushd_closed_rate", "Connections closed per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Closed }),
		closed)
}

func messages() []Figure {
	var reasons []string
	for r := push.DropNone + 1; r < push.DropReasonCount; r++ {
		reasons = append(reasons, r.String())
	}
	return slices.Concat([]Figure{
		counted("published"), counted("absent"), counted("kept"), counted("offered"), counted("delivered"), counted("received"),
		counted("bytes_out"), counted("bytes_in"), counted("writes"), counted("write_stalls"), counted("pings"), counted("pings.saved"),
		total("pings.dead_seconds", "pushd_dead_seconds_total", "", "Total time for which connections were silent before the heartbeat timeout closed them.", func(s *Sample) float64 { return s.Totals.DeadSeconds }),
		counted("uplink_none"),
		total("drops", "", "", "Messages dropped for any reason.", func(s *Sample) uint64 { return sum(s.DroppedBy) }),
	},
		rates("published", "pushd_published_rate", "Messages accepted per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Published }),
		rates("delivered", "pushd_delivered_rate", "Data frames written per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Delivered }),
		rates("bytes_out", "pushd_out_bytes_rate", "Bytes written per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.BytesOut }),
		rates("received", "pushd_received_rate", "Client messages per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Received }),
		rates("drops", "pushd_dropped_rate", "Messages dropped per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Dropped }),
		each("drops", "pushd_dropped_total", "reason", "Messages that did not reach a connection, by reason.", reasons, func(s *Sample) map[string]uint64 { return s.DroppedBy }))
}

// lastValues adds no series to a node that has never evicted a last value.
func lastValues() []Figure {
	const help = "Last values that were discarded before they expired, because of retain.bytes_max; absent until the first eviction."
	return live(total("", "pushd_retained_evicted_total", "", help, func(s *Sample) float64 {
		if s.Totals.RetainedEvicted == 0 {
			return math.NaN()
		}
		return float64(s.Totals.RetainedEvicted)
	}))
}

func queues() []Figure {
	mean := windows("queued", "pushd_queued_level_messages", "Average number of queued messages, decayed over the window.", func(s *Sample) pushdapi.Windows { return s.Queued.Level })
	for i := range mean {
		mean[i].Scale = 0.1
	}
	return slices.Concat([]Figure{
		peak(level("queued", "pushd_queued_messages", "", "Messages waiting in the queues of all connections.", func(s *Sample) int64 { return s.Queued.Messages })),
		level("queued.bytes", "pushd_queued_bytes", "B", "Bytes of messages queued for all connections.", func(s *Sample) int64 { return s.Queued.Bytes }),
		level("queued.conns", "pushd_queued_connections", "", "Connections with messages waiting.", func(s *Sample) int64 { return s.Queued.Conns }),
		level("queued.over_soft", "pushd_queued_over_soft_connections", "", "Connections above queue.soft_percent of a limit.", func(s *Sample) int64 { return s.Queued.OverSoft }),
		level("queued.over_hard", "pushd_queued_over_hard_connections", "", "Connections at a limit of their queue.", func(s *Sample) int64 { return s.Queued.OverHard }),
		level("queued.late", "pushd_queued_late_connections", "", "Connections whose client is more than 1 s behind, with or without a queue.", func(s *Sample) int64 { return s.Queued.Late }),
		level("queued.unacked_bytes", "pushd_queued_unacked_bytes", "B", "Bytes in the kernel and the network for clients that are more than 1 s behind.", func(s *Sample) int64 { return s.Queued.UnackedBytes }),
		level("queued.dropping", "pushd_queued_dropping_connections", "", "Estimated connections whose queue lost messages in the last 10 to 20 s.", func(s *Sample) int64 { return max(s.Queued.Dropping, s.Queued.Abandoned) }),
		scaled(1e-3, peak(level("oldest", "pushd_queued_oldest_seconds", "s", "Age of the oldest message waiting for a client that is not silent.", func(s *Sample) float64 { return s.Queued.OldestSeconds }))),
		level("inbox", "", "", "Deliveries in the event loops' queues.", func(s *Sample) (n int64) {
			for i := range s.Loops {
				n += s.Loops[i].Inbox
			}
			return n
		}),
		level("slab_bytes", "pushd_memory_slab_bytes", "B", "Memory in use outside the Go heap, for connection records and buffers.", func(s *Sample) int64 { return s.Memory.SlabBytes }),
		level("message_bytes", "pushd_memory_message_bytes", "B", "Bytes of messages in queues and replay buffers.", func(s *Sample) int64 { return s.Memory.MessageBytes }),
		level("go.gc_held", "pushd_gc_held", "", "1 while garbage collection is paused because of a backlog; see the knob gc.hold_while_backlog.", func(s *Sample) int { return one(s.Process.GCHeld) }),
	}, mean)
}

// times are how long deliveries and turns of loops took: in records those since
// the record before, for guards those of the last 10 to 20 s. A guard judges one node, so it
// leaves out the time before a message reached that node.
func times() []Figure {
	all := live(
		level("wait.p50 wait.p50.10s", "", "s", "", func(s *Sample) float64 { return s.OwnLatency().P50 }),
		level("wait.p99 wait.p99.10s", "", "s", "", func(s *Sample) float64 { return s.OwnLatency().P99 }),
		level("wait.p999 wait.p999.10s", "", "s", "", func(s *Sample) float64 { return s.OwnLatency().P999 }))
	return slices.Concat(all,
		since("wait", "from the API to the socket", func(s *Sample) *hist.Log { return &s.Delays }),
		since("turn", "of an event loop iteration", func(s *Sample) *hist.Log { return &s.Turns }))
}

// since are the times that were counted since the record before.
func since(name, help string, of func(*Sample) *hist.Log) []Figure {
	return spans(name+".", "Time "+help, func(now, before *Sample, q float64) (float64, uint64) {
		l := *of(now)
		if before != nil {
			l.Since(of(before))
		}
		return float64(l.Quantile(q)) / 1e9, l.Count()
	})
}

// handshakes are those of TLS.
func handshakes() []Figure {
	of := func(s *Sample) pushdapi.TLS { // nothing without an address for it
		if s.TLS == nil {
			return pushdapi.TLS{}
		}
		return *s.TLS
	}
	return slices.Concat(
		each("tls.handshakes", "pushd_tls_handshakes_total", "version", "TLS handshakes with clients that succeeded, by version.", tlsconn.VersionNames(), func(s *Sample) map[string]uint64 { return of(s).ByVersion }),
		rates("tls.handshakes", "pushd_tls_handshakes_rate", "TLS handshakes per second, decayed over the window.", func(s *Sample) pushdapi.Windows { return of(s).Handshakes }),
		each("tls.failed", "pushd_tls_failed_total", "reason", "Failed TLS connections, by reason.", tlsconn.FailureNames(), func(s *Sample) map[string]uint64 { return of(s).FailedBy }),
		[]Figure{
			total("tls.resumed", "pushd_tls_resumed_total", "", "TLS handshakes that resumed a session.", func(s *Sample) uint64 { return of(s).Resumed }),
			peak(level("tls.waiting", "pushd_tls_waiting", "", "Clients waiting for their TLS handshake.", func(s *Sample) int64 { return of(s).Waiting })),
		},
		rejections(),
		since("tls.wait", "that clients wait for a slot and a CPU before their TLS handshake", func(s *Sample) *hist.Log { return &s.Handshakes.Waits }))
}

// state is what the node has been told and does.
func state() []Figure {
	return live(
		level("tls.days", "", "", "", func(s *Sample) float64 {
			if s.TLS == nil || s.TLS.Expires.IsZero() {
				return math.NaN()
			}
			return s.TLS.Expires.Sub(s.At).Hours() / 24
		}),
		level("", "pushd_tls_certificate_expires_timestamp_seconds", "", "Unix time at which the first client-facing certificate expires.", func(s *Sample) float64 {
			if s.TLS == nil || s.TLS.Expires.IsZero() {
				return math.NaN()
			}
			return float64(s.TLS.Expires.Unix())
		}),
		level("", "pushd_tls_certificate_last_quarter_timestamp_seconds", "", "Unix time at which the first client-facing certificate has a quarter of its lifetime left.", func(s *Sample) float64 {
			if s.TLS == nil || s.TLS.LastQuarter.IsZero() {
				return math.NaN()
			}
			return float64(s.TLS.LastQuarter.Unix())
		}),
		level("", "pushd_tls_files_failing", "", "1 while new client-facing certificate files cannot be loaded; the old certificates stay in use.", func(s *Sample) int {
			return one(s.TLS != nil && s.TLS.Failing != "")
		}),
		level("", "pushd_uptime_seconds", "s", "Time since the node started.", func(s *Sample) float64 { return s.UptimeSeconds }),
		level("", "pushd_ready", "", "1 while /readyz reports that the node accepts new connections.", func(s *Sample) int { return one(s.Ready()) }),
		level("", "pushd_draining", "", "1 while the node is draining or stopping.", func(s *Sample) int { return one(s.State == "draining") }),
		level("", "pushd_knob_changed", "", "Knobs that differ from their values at startup.", func(s *Sample) int { return s.KnobsChanged }),
		level("", "pushd_knob_drift", "", "Knobs that differ from the keepers' values.", func(s *Sample) int { return len(s.Follow.Drift) }),
		level("", "pushd_keeper_connected", "", "1 while the node has a session with the leading keeper.", func(s *Sample) int { return one(s.Follow.Connected) }),
		level("", "pushd_token_keys", "", "Keys for verifying client tokens.", func(s *Sample) int { return s.Auth.Keys }),
		level("", "pushd_token_keys_failing", "", "Files and URLs of token keys whose last read failed; their old keys stay in use.", func(s *Sample) int { return len(s.Auth.Failing) }),
		level("tls.own_records", "pushd_tls_own_records", "", "Connections that use the node's own TLS record encryption; see the knob tls.own_records.", func(s *Sample) int64 { return s.TLSOwn }),
		total("", "pushd_tls_own_records_failed_total", "", "Connections that fell back to Go's TLS library although tls.own_records is on; see the log.", func(s *Sample) uint64 { return s.TLSOwnFailed }),
		level("", "pushd_connections_max", "", "The connection limit, conns.max.", func(s *Sample) int64 { return s.Connections.Max }),
		level("", "pushd_memory_message_max_bytes", "B", "The message memory limit, memory.message_bytes_max.", func(s *Sample) int64 { return s.Memory.MessageBytesMax }),
	)
}

// process is what the node takes of its machine.
func process() []Figure {
	return append([]Figure{
		scaled(1e-4, total("process.user", "pushd_cpu_user_seconds_total", "%", "CPU time of the node in user mode; pushctl rec shows it in % of one core.", func(s *Sample) float64 { return s.Process.CPUUserSeconds })),
		scaled(1e-4, total("process.system", "pushd_cpu_system_seconds_total", "%", "CPU time of the node in the kernel.", func(s *Sample) float64 { return s.Process.CPUSystemSeconds })),
		total("process.faults", "", "", "Page faults of the node.", func(s *Sample) int64 { return s.Usage.Minflt }),
		total("process.major_faults", "", "", "Page faults of the node that waited for a disk.", func(s *Sample) int64 { return s.Usage.Majflt }),
		total("process.switches", "pushd_voluntary_switches_total", "", "Voluntary context switches of the node's threads.", func(s *Sample) uint64 { return s.Process.VoluntarySwitch }),
		total("process.preempted", "", "", "Involuntary context switches of the node's threads.", func(s *Sample) int64 { return s.Usage.Nivcsw }),
		scaled(1e-4, total("process.standstill", "pushd_standstill_seconds_total", "%", "Time in which the process was stalled: stopped, or waiting for a CPU.", func(s *Sample) float64 { return s.Process.StandstillSeconds })),
		level("process.fds", "pushd_fds process_open_fds", "", "Open file descriptors.", func(s *Sample) int64 { return s.Process.FDs }),
		level("process.rss memory.bytes", "pushd_memory_rss_bytes process_resident_memory_bytes", "B", "Resident memory of the process (RSS), with shared pages counted in full.", func(s *Sample) int64 { return s.Memory.RSSBytes }),
	}, live(
		total("", "process_cpu_seconds_total", "", "CPU time in user and kernel mode.", func(s *Sample) float64 { return s.Process.CPUUserSeconds + s.Process.CPUSystemSeconds }),
		level("standstill.max", "pushd_standstill_max_seconds", "s", "Longest stall of the process in the last 10 to 20 s.", func(s *Sample) float64 { return s.Process.StandstillMax }),
		level("standstill.10s", "", "", "", func(s *Sample) float64 { return s.Process.StandstillPercent }),
		level("cpu.10s", "", "", "", func(s *Sample) float64 { return s.Process.CPUPercent }),
		level("", "pushd_fds_max process_max_fds", "", "Limit of open file descriptors.", func(s *Sample) int64 { return s.Process.FDMax }),
		total("", "pushd_listen_overflows_total", "", "Connections dropped because a listen queue of the node was full.", func(s *Sample) uint64 { return s.Process.ListenOverflows }),
		total("", "pushd_log_lines_lost_total", "", "Log lines that were dropped because their reader was blocked, or whose write failed; absent while 0.", func(s *Sample) float64 {
			return cmp.Or(float64(s.Process.LogLinesLost), math.NaN())
		}),
		level("", "process_start_time_seconds", "s", "Unix time at which the node started.", func(s *Sample) float64 { return float64(s.Started.UnixMilli()) / 1e3 }),
		level("", "pushd_memory_pss_bytes", "B", "Proportional memory of the process (PSS), with shared pages divided among their users.", func(s *Sample) int64 { return s.Memory.PSSBytes }),
		level("memory.heap_bytes", "pushd_memory_heap_bytes", "B", "Bytes of objects on the Go heap.", func(s *Sample) int64 { return s.Memory.HeapBytes }),
		level("", "pushd_memory_per_connection_bytes", "B", "PSS divided by the number of connections; 0 without connections.", func(s *Sample) int64 { return s.Memory.PerConnBytes }),
		level("", "go_goroutines", "", "Goroutines.", func(s *Sample) int { return s.Process.Goroutines }),
		level("", "pushd_gc_cpu_ratio", "", "Share (0 to 1) of the process's CPU that garbage collection took since the start.", func(s *Sample) float64 { return s.Process.GCPercent / 100 }),
		level("gc gc.10s", "", "", "", func(s *Sample) float64 { return s.Process.GCPercent10 }),
		level("sched.p99 sched.p99.10s", "", "s", "", func(s *Sample) float64 { return s.Process.SchedP99 }),
	)...)
}

// goRuntime are the numbers of the runtime that records hold; /metrics has all
// of them under the names that prom gives.
func goRuntime() (all []Figure) {
	for _, n := range prom.GoNumbers() {
		if n.Record == "" {
			continue
		}
		f := total(n.Record, "", n.Unit, n.Help, func(s *Sample) float64 { return s.Go.Number(n.Of) })
		if n.Unit == "%" {
			f.Scale = 1e-4
		}
		f.Kind = record.Kind(n.Kind)
		all = append(all, f)
	}
	of := func(name, what string, get func(*prom.Go) *hist.Spans) {
		all = append(all, total("go."+name+"s", "", "", "Number of "+what+".", func(s *Sample) uint64 { return get(s.Go).Count() }))
		all = append(all, spans("go."+name+"_", "Length of "+what, func(now, before *Sample, q float64) (float64, uint64) {
			l := get(now.Go)
			if before != nil {
				l = l.Since(get(before.Go))
			}
			return l.Quantile(q), l.Count()
		})...)
	}
	of("gc_pause", "garbage collection pauses", func(g *prom.Go) *hist.Spans { return g.Pauses })
	of("sched", "waits of goroutines for a processor", func(g *prom.Go) *hist.Spans { return g.Sched })
	return all
}

// recorder is what the recorder tells of itself beside its fields of the same
// names.
func recorder() []Figure {
	figures := live(
		level("", "pushd_recorder_on", "", "Whether recorder.on is on.", func(s *Sample) int { return one(s.Recorder.On) }),
		level("", "pushd_recorder_paused", "", "1 while the recorder cannot write; pushctl rec status shows why.", func(s *Sample) int { return one(s.Recorder.Paused != "") }),
		total("", "pushd_recorder_records_total", "", "One-second records written.", func(s *Sample) uint64 { return s.Recorder.Records }),
		total("", "pushd_recorder_bytes_total", "", "Bytes written by the recorder.", func(s *Sample) uint64 { return s.Recorder.Bytes }),
		total("", "pushd_recorder_seconds_total", "", "Time spent on recording.", func(s *Sample) float64 { return s.Recorder.TookSeconds }),
		total("", "pushd_recorder_bursts_total", "", "High-resolution (100 ms) recording bursts started by a trigger.", func(s *Sample) uint64 { return s.Recorder.Bursts }))
	for _, ring := range []string{"1s", "10s", "burst"} {
		figures = append(figures, live(level("", `pushd_recorder_disk_bytes{ring="`+ring+`"}`, "", "Disk space used by records, by resolution.", func(s *Sample) int64 {
			if i := slices.IndexFunc(s.Recorder.Rings, func(r pushdapi.RecRing) bool { return r.Ring == ring }); i >= 0 {
				return s.Recorder.Rings[i].Bytes
			}
			return 0
		}))...)
	}
	return figures
}

// tee tells whether somebody reads the node's traffic, what that costs and what
// was left out; and of a shadow what it did not let out.
func tee() []Figure {
	now := func(s *Sample) pushdapi.Tap { // of the tee that reads
		if s.Tap == nil || !s.Tap.Active {
			return pushdapi.Tap{}
		}
		return *s.Tap
	}
	return live(slices.Concat([]Figure{
		level("", "pushd_tap_active", "", "1 while a tee reads the node's traffic.", func(s *Sample) int { return one(now(s).Active) }),
		level("", "pushd_tap_started_timestamp_seconds", "", "Unix time at which the current tee started; 0 without a tee.", func(s *Sample) float64 {
			if since := now(s).Since; !since.IsZero() {
				return float64(since.UnixMilli()) / 1e3
			}
			return 0
		}),
		level("", "pushd_tap_sample_percent", "", "Share of users that is mirrored.", func(s *Sample) float64 { return now(s).Sample }),
		level("", "pushd_tap_connections", "", "Connections that are mirrored.", func(s *Sample) int64 { return now(s).Connections }),
		level("", "pushd_tap_buffer_bytes", "", "Bytes buffered for the tee's reader.", func(s *Sample) int64 { return now(s).BufferBytes }),
		total("", "pushd_tap_joined_total", "", "Connections that were open when a tee began to mirror them.", func(s *Sample) uint64 { return s.Tees.Joined }),
		total("", "pushd_tap_torn_total", "", "Connections removed from a tee's sample because their capture was incomplete.", func(s *Sample) uint64 { return s.Tees.Torn }),
		total("", "pushd_tap_bytes_total", "", "Bytes sent to tees.", func(s *Sample) uint64 { return s.Tees.Bytes }),
		total("", "pushd_tap_cpu_seconds_total", "", "Estimated CPU time spent on mirroring.", func(s *Sample) float64 { return s.Tees.CPUSeconds }),
		level("", "pushd_shadow", "", "1 if the node is a shadow, which accepts only mirrored clients.", func(s *Sample) int { return one(s.Shadow) }),
	},
		each("", "pushd_tap_records_total", "kind", "Records sent to tees, by kind.", pushdapi.TapKinds(), func(s *Sample) map[string]uint64 { return s.Tees.Sent }),
		each("", "pushd_tap_dropped_total", "reason", "Records that tees did not get, by reason.", pushdapi.TapDrops(), func(s *Sample) map[string]uint64 { return s.Tees.DroppedBy }),
		each("", "pushd_shadow_cut_total", "what", "Outgoing messages that a shadow discarded, by destination.", pushdapi.ShadowCuts(), func(s *Sample) map[string]uint64 { return s.ShadowCut }))...)
}

// engine is what leads to other nodes, and keeps stored messages.
func engine() []Figure {
	of := func(s *Sample) pushdapi.Engine {
		if s.Engine == nil {
			return pushdapi.Engine{}
		}
		return *s.Engine
	}
	return live(
		level("fleet.peers", "pushd_engine_peers", "", "Other known nodes of the fleet.", func(s *Sample) int { return of(s).Peers }),
		level("", "pushd_engine_connections", "", "Connections to the embedded NATS server, from other nodes and from this node.", func(s *Sample) int { return of(s).Connections }),
		level("fleet.pending_bytes", "pushd_engine_pending_bytes", "", "Bytes queued for the connections of the embedded NATS server.", func(s *Sample) int64 { return of(s).PendingBytes }),
		total("", "pushd_engine_slow_consumers_total", "", "Connections that the embedded NATS server closed for reading too slowly.", func(s *Sample) int64 { return of(s).SlowConsumers }),
		level("inbox.store_bytes", "pushd_engine_store_bytes", "", "Bytes of stored messages on disk.", func(s *Sample) int64 { return of(s).StoreBytes }),
		total("", "pushd_engine_store_damaged_total", "", "Stream replicas on this node that failed their checksums.", func(s *Sample) uint64 { return of(s).StoreDamaged }),
		level("", "pushd_engine_store_max_bytes", "", "Disk limit for stored messages; 0 on a node without a replica.", func(s *Sample) int64 { return of(s).StoreMax }),
	)
}

// inbox is what becomes of stored messages.
func inbox() []Figure {
	of := func(s *Sample) *pushdapi.Inbox {
		if s.Inbox == nil {
			return &pushdapi.Inbox{}
		}
		return s.Inbox
	}
	all := append(each("", "pushd_inbox_missed_total", "reason", "Stored messages that a user missed, by the retention limit that removed them.",
		[]string{pushdapi.InboxMessages, pushdapi.InboxBytes, pushdapi.InboxAge, pushdapi.InboxDisk}, func(s *Sample) map[string]uint64 { return of(s).DroppedBy }),
		level("", "pushd_inbox_ready", "", "1 while the message store is available.", func(s *Sample) int { return one(of(s).Ready) }),
		level("inbox.writing", "pushd_inbox_writing_messages", "", "Messages being written to the store.", func(s *Sample) int64 { return of(s).Waiting }),
	)
	return live(append(all, counters(pushdapi.InboxCounters, of)...)...)
}

// links are those to other nodes, all together; /v1/stats has each.
func links() []Figure {
	all := func(get func(*pushdapi.Link) float64) func(*Sample) float64 {
		return func(s *Sample) (n float64) {
			for i := range s.Links {
				n += get(&s.Links[i])
			}
			return n
		}
	}
	return []Figure{
		peak(level("links.queued", "pushd_links_queued_records", "", "Messages, requests and responses that other nodes have not acknowledged.", all(func(l *pushdapi.Link) float64 { return float64(l.Queued) }))),
		level("links.bytes", "pushd_links_queued_bytes", "B", "Bytes of records queued for other nodes.", all(func(l *pushdapi.Link) float64 { return float64(l.Bytes) })),
		scaled(1e-3, peak(level("links.oldest", "pushd_links_oldest_seconds", "s", "Age of the oldest record queued for another node.", func(s *Sample) (most float64) {
			for i := range s.Links {
				most = max(most, s.Links[i].WaitSeconds)
			}
			return most
		}))),
		peak(level("links.silent", "pushd_links_silent", "", "Other nodes that are not responding.", all(func(l *pushdapi.Link) float64 { return float64(one(l.Silent)) }))),
		total("links.sent", "pushd_links_sent_total", "", "Records that other nodes have acknowledged.", func(s *Sample) uint64 { return s.LinkTotals.Sent }),
		total("links.again", "pushd_links_again_total", "", "Frames to other nodes that were sent more than once.", func(s *Sample) uint64 { return s.LinkTotals.Again }),
		total("links.lost", "pushd_links_lost_total", "", "Records dropped because another node did not respond.", func(s *Sample) uint64 { return s.LinkTotals.Lost }),
	}
}

// backEnd is what waits for it, and what became of that.
func backEnd() []Figure {
	of := func(s *Sample) pushdapi.Events {
		if s.Events == nil {
			return pushdapi.Events{}
		}
		return *s.Events
	}
	return slices.Concat([]Figure{
		peak(level("events.queued", "pushd_events_queued", "", "Events queued for the back end.", func(s *Sample) int64 { return of(s).Queued })),
		level("events.bytes", "pushd_events_queued_bytes", "B", "Bytes of events queued for the back end.", func(s *Sample) int64 { return of(s).Bytes }),
		scaled(1e-3, peak(level("events.oldest", "pushd_events_oldest_seconds", "s", "Age of the oldest event queued for the back end.", func(s *Sample) float64 { return of(s).WaitSeconds }))),
		total("events.sent", "pushd_events_sent_total", "", "Events that the back end has accepted.", func(s *Sample) uint64 { return of(s).Sent }),
		total("events.retries", "pushd_events_retries_total", "", "Requests to the back end that were sent again.", func(s *Sample) uint64 { return of(s).Retries }),
		total("events.busy", "pushd_events_busy_total", "", "Client messages refused because the event queue was full.", func(s *Sample) uint64 { return of(s).Busy }),
	}, live(level("", "pushd_events_failing", "", "1 while the back end is not accepting events.", func(s *Sample) int { return one(of(s).Failing != "") })),
		each("events.dropped", "pushd_events_dropped_total", "reason", "Events for the back end that were dropped, by reason.", events.Reasons(), func(s *Sample) map[string]uint64 { return of(s).DroppedBy }))
}

// spans are the median, the 99th percentile and the greatest of times since the
// record before; missing when there were none.
func spans(prefix, help string, get func(now, before *Sample, q float64) (float64, uint64)) (all []Figure) {
	for _, q := range []struct {
		name string
		q    float64
	}{{"p50", 0.5}, {"p99", 0.99}, {"max", 1}} {
		all = append(all, Figure{Field: record.Field{Name: prefix + q.name, Unit: "s", Kind: record.Peak, Scale: 1e-9, Help: help + ", " + q.name + " of the samples since the previous record."},
			Span: func(now, before *Sample) float64 {
				v, n := get(now, before, q.q)
				if n == 0 {
					return math.NaN()
				}
				return v
			}})
	}
	return all
}

func sum(by map[string]uint64) (n uint64) {
	for _, v := range by {
		n += v
	}
	return n
}

func one(on bool) int {
	if on {
		return 1
	}
	return 0
}

// recorded is the name in records, the first of those in a row.
func recorded(name string) string {
	name, _, _ = strings.Cut(name, " ")
	return name
}
