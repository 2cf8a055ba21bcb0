package figures

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
)

// Write writes a sample as /metrics shows it. What cannot be had is missing
// rather than 0.
func (t *Taker) Write(p *prom.Page, s *Sample) {
	type series struct {
		name string
		*Figure
	}
	var all []series
	for i := range t.catalogue {
		for name := range strings.FieldsSeq(t.catalogue[i].Metric) {
			all = append(all, series{name, &t.catalogue[i]})
		}
	}
	family := func(name string) string { name, _, _ = strings.Cut(name, "{"); return name }
	slices.SortStableFunc(all, func(a, b series) int { return cmp.Compare(family(a.name), family(b.name)) })
	begun := ""
	for _, f := range all {
		v := f.Get(s)
		if math.IsNaN(v) {
			continue
		}
		kind, write := "gauge", p.Sample
		if f.Kind == record.Counter {
			kind, write = "counter", p.Count
		}
		if name := family(f.name); name != begun {
			p.Family(name, kind, f.Help)
			begun = name
		}
		write(f.name, v)
	}
	p.Histogram("pushd_deliver_latency_seconds", "Time from reading a message at the server API of any node to writing it to the socket, including links and the store.", &s.Delays, hist.LatencyBounds())
	p.Histogram("pushd_loop_turn_seconds", "Duration of an event loop iteration.", &s.Turns, hist.LatencyBounds())
	p.Histogram("pushd_tls_wait_seconds", "Time that clients waited before their TLS handshake started.", &s.Handshakes.Waits, hist.LatencyBounds())
	loops(p, &s.Stats)
	applications(p, s.Apps)
	applicationService(p, s.Apps)
	applicationOutcomes(p, s.Outcomes)
	incidents(p, &s.Stats)
	p.Go(s.Go)
}

// loops writes what each loop tells, and names the silent ones, which are not
// among s.Loops.
func loops(p *prom.Page, s *pushdapi.Stats) {
	each := func(name, help string, v func(*pushdapi.Loop) float64) {
		p.Family(name, "gauge", help)
		for i := range s.Loops {
			p.Sample(prom.Series(name, "loop", strconv.Itoa(s.Loops[i].Loop)), v(&s.Loops[i]))
		}
	}
	each("pushd_loop_connections", "Connections that the loop owns.", func(l *pushdapi.Loop) float64 { return float64(l.Conns) })
	each("pushd_loop_queued_messages", "Messages queued for the loop's connections.", func(l *pushdapi.Loop) float64 { return float64(l.Queued) })
	each("pushd_loop_inbox", "Items in the event loop's queue, which inbox.items_max limits. Unrelated to the message store.", func(l *pushdapi.Loop) float64 { return float64(l.Inbox) })
	each("pushd_loop_turn_p99_seconds", "99th percentile of the duration of an event loop iteration.", func(l *pushdapi.Loop) float64 { return l.TurnP99 })
	p.Family("pushd_loop_delivered_rate", "gauge", "Data frames that the loop wrote per second, decayed over the window.")
	silent := map[int]float64{}
	for i := range s.Loops {
		l := &s.Loops[i]
		silent[l.Loop] = 0
		for _, seconds := range []int{1, 10, 100} {
			p.Sample(prom.Series("pushd_loop_delivered_rate", "loop", strconv.Itoa(l.Loop), "window", strconv.Itoa(seconds)+"s"), l.Delivered.Of(seconds))
		}
	}
	for _, loop := range s.SilentLoop {
		silent[loop] = 1
	}
	p.Family("pushd_loop_silent", "gauge", "1 if the loop did not respond in time.")
	for _, loop := range slices.Sorted(maps.Keys(silent)) {
		p.Sample(prom.Series("pushd_loop_silent", "loop", strconv.Itoa(loop)), silent[loop])
	}
}

// applications writes what each does; nothing on a node without any.
func applications(p *prom.Page, all []pushdapi.App) {
	if len(all) == 0 {
		return
	}
	each := func(name, kind, help string, v func(*pushdapi.App) uint64) {
		p.Family(name, kind, help)
		write := p.Sample
		if kind == "counter" {
			write = p.Count
		}
		for _, a := range all {
			a.Events, a.Webhooks = cmp.Or(a.Events, &pushdapi.Events{}), cmp.Or(a.Webhooks, &pushdapi.Events{})
			write(prom.Series(name, "application", a.Name), float64(v(&a)))
		}
	}
	each("pushd_app_connections", "gauge", "Connections of the application's users.", func(a *pushdapi.App) uint64 { return uint64(a.Connections) })
	each("pushd_app_published_total", "counter", "Messages that the server API accepted for the application's users and groups.", func(a *pushdapi.App) uint64 { return a.Published })
	each("pushd_app_delivered_total", "counter", "Messages written to the application's connections.", func(a *pushdapi.App) uint64 { return a.Delivered })
	each("pushd_app_dropped_total", "counter", "Messages dropped from the queues of the application's connections.", func(a *pushdapi.App) uint64 { return a.Dropped })
	each("pushd_app_up_total", "counter", "Messages from the application's clients to its back end.", func(a *pushdapi.App) uint64 { return a.Up })
	each("pushd_app_events_queued", "gauge", "Events queued for the application's back end.", func(a *pushdapi.App) uint64 { return uint64(a.Events.Queued + a.Webhooks.Queued) })
	each("pushd_app_events_dropped_total", "counter", "Events for the application's back end that were dropped.", func(a *pushdapi.App) uint64 { return sum(a.Events.DroppedBy) + sum(a.Webhooks.DroppedBy) })
	p.Family("pushd_app_refused_total", "counter", "Connections and messages refused, by the application's knob that was exceeded.")
	for _, a := range all {
		for _, knob := range slices.Sorted(maps.Keys(a.RefusedBy)) {
			p.Count(prom.Series("pushd_app_refused_total", "application", a.Name, "knob", knob), float64(a.RefusedBy[knob]))
		}
	}
}
