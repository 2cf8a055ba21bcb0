//go:build linux

package outside

import (
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// metrics renders /metrics; o is nil while the server is down. No series names
// a connection, so their number is fixed.
func metrics(o *observer) []byte {
	const prefix = "pushctl_server_"
	p := prom.New(&prom.Floor{})
	p.Flag(prefix+"up", "1 while the server runs and has a listening address.", o != nil)
	if o == nil {
		return p.Bytes()
	}
	gauge := func(name, help string, v float64) { p.Gauge(prefix+name, help, v) }
	counter := func(name, help string, v uint64) { p.Counter(prefix+name, help, float64(v)) }
	rates := func(name, help string, w pushdapi.Windows) {
		p.Family(prefix+name, "gauge", help)
		for _, seconds := range []int{1, 10, 100} {
			p.Sample(prom.Series(prefix+name, "window", strconv.Itoa(seconds)+"s"), w.Of(seconds))
		}
	}
	s := o.summary()
	p.Info(prefix+"info", "The server's main process.", "name", table.Safe(s.Server), "pid", strconv.Itoa(s.PID))
	gauge("sample_interval_seconds", "Time between the last two samples; above 1 when --max-cpu slows sampling.", o.now-o.before)
	gauge("processes", "Processes of the server.", float64(s.Processes))
	gauge("stopped_processes", "Processes stopped by a signal, a debugger or a frozen cgroup.", float64(len(s.Stopped)))
	gauge("connections", "Open connections.", float64(s.Connections))
	gauge("unaccepted_connections", "Connections in the accept queue.", float64(s.Unaccepted))
	counter("opened_total", "Connections opened, excluding connections too short-lived to be sampled.", o.totals.opened)
	counter("closed_total", "Connections closed, excluding connections too short-lived to be sampled.", o.totals.closed)
	gauge("queued_connections", "Connections with unacknowledged bytes in their socket.", float64(s.WithQueue))
	gauge("queued_bytes", "Bytes written by the server and not yet acknowledged.", float64(o.current.queuedBytes))
	gauge("unread_bytes", "Bytes from clients that the server has not read.", float64(o.current.unreadBytes))
	counter("written_bytes_total", "Bytes written by the server.", o.totals.written)
	counter("acknowledged_bytes_total", "Bytes acknowledged by the clients' hosts.", o.totals.acked)
	rates("written_bytes_rate", "Bytes written per second, as a moving average over the window.", o.rates(&o.in, o.now))
	rates("acknowledged_bytes_rate", "Bytes acknowledged per second, as a moving average over the window.", o.rates(&o.out, o.now))
	counter("segments_total", "TCP data segments sent, including retransmissions.", o.totals.segments)
	counter("retransmitted_segments_total", "TCP segments retransmitted.", o.totals.resent)

	limits := [...]float64{1, 10, 100}
	var waiting [len(limits)]float64
	var waitMax, drainMax, growing float64
	held := map[why.Kind]float64{}
	for _, c := range o.recent {
		if kind := c.heldBy(o.tracker).Kind; kind != why.Healthy {
			held[kind]++
		}
		w, drain := c.wait(o.tracker), c.drain(o.tracker)
		wait := max(w.Seconds, w.Low)
		waitMax, drainMax = max(waitMax, wait), max(drainMax, drain.Seconds)
		for i, limit := range limits {
			if wait >= limit {
				waiting[i]++
			}
		}
		if drain.State == decay.Growing.String() {
			growing++
		}
	}
	gauge("wait_max_seconds", "The longest wait of any connection.", waitMax)
	p.Family(prefix+"waiting_connections", "gauge", "Connections whose wait is at least this long.")
	for i, limit := range limits {
		p.Sample(prom.Series(prefix+"waiting_connections", "over", strconv.Itoa(int(limit))+"s"), waiting[i])
	}
	gauge("drain_max_seconds", "The longest drain time among the queues that shrink.", drainMax)
	gauge("never_draining_connections", "Connections whose queue is growing or stalled.", growing)
	p.Family(prefix+"held_connections", "gauge", "Delayed connections, by cause.")
	for _, kind := range []why.Kind{why.Client, why.Network, why.Server, why.Unsure} {
		p.Sample(prom.Series(prefix+"held_connections", "by", string(kind)), held[kind])
	}
	return p.Bytes()
}
