package figures

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// counterRate derives the rates of a counter from successive samples.
type counterRate struct {
	rate decay.Rate
	last uint64
}

func (c *counterRate) update(now uint32, count uint64) pushdapi.Windows {
	if count > c.last { // less while a loop is silent
		c.rate.Spread(now, count-c.last)
		c.last = count
	}
	return stats.Windows(c.rate.Read(now))
}

// guardRates derives the rates that only guards use.
type guardRates struct {
	tls, auth, drops counterRate
	started          bool

	queueDrops, excused uint64 // all drops of connections' queues, and those that a single client caused
}

// update takes the first complete sample as the baseline, because a live upgrade inherits the counters.
func (g *guardRates) update(s *Sample, now uint32) {
	tls, auth := s.Handshakes.Rejected(), s.ClosedBy[push.CloseAuth.String()]
	drops := sum(s.DroppedBy) - s.DroppedBy[push.DropClosed.String()] - s.DroppedBy[push.DropGone.String()]
	drops -= min(drops, g.excuse(s))
	if !g.started {
		g.tls.last, g.auth.last, g.drops.last = tls, auth, drops
		g.started = len(s.SilentLoop) == 0
	}
	s.tlsRejected = g.tls.update(now, tls)
	s.authRejected = g.auth.update(now, auth)
	s.guardDrops = g.drops.update(now, drops)
}

// excuse returns the total of the drops that occurred while only one of several connections was dropping.
func (g *guardRates) excuse(s *Sample) uint64 {
	var total uint64
	for _, reason := range health.QueueDrops() {
		total += s.DroppedBy[reason]
	}
	total = max(total, g.queueDrops) // less while a loop is silent
	if s.Queued.Dropping == 1 && s.Connections.Total > 1 {
		g.excused += total - g.queueDrops
	}
	g.queueDrops = total
	return g.excused
}

// GuardFigures returns the metrics for guards. Their drops omit the messages for connections that have closed, and
// those of a single slow client, because these say nothing about a change.
func (s *Sample) GuardFigures() map[string]float64 {
	f := maps.Clone(s.Figures)
	f["drops.1s"], f["drops.10s"], f["drops.100s"] = s.guardDrops.S1, s.guardDrops.S10, s.guardDrops.S100
	return f
}

// rejections show that a change of certificates, token keys or webhooks has gone wrong. They are for
// guards only: /metrics has the counters from which they are derived.
func rejections() []Figure {
	all := slices.Concat(
		rates("tls.rejected", "", "TLS handshakes per second that failed because of a certificate or the algorithms.", func(s *Sample) pushdapi.Windows { return s.tlsRejected }),
		rates("auth.rejected", "", "Clients per second that were refused because of their token or certificate.", func(s *Sample) pushdapi.Windows { return s.authRejected }),
		live(level("webhooks.failing", "", "", "Back ends, including those of applications, that did not accept their last request.", func(s *Sample) int {
			n := one(s.Events != nil && s.Events.Failing != "")
			for _, a := range s.Apps {
				n += one(a.Events != nil && a.Events.Failing != "")
			}
			return n
		})))
	for i := range all {
		all[i].Metric = ""
	}
	return all
}
