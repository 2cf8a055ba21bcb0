package health

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

const (
	step      = 5 * time.Second // of a series
	stepsMax  = 120
	seriesMax = 256 // of successes, and as many of failures
)

// The kinds of series, beside the requests.
const (
	kindConnections = "connections" // a level, not a count
	kindEntry       = "entry"       // messages published through a node
	kindGroup       = "group"       // group messages and broadcasts that found a recipient
	kindStored      = "stored"
	kindCheck       = "check" // test messages
	kindDiscard     = "discard"
)

type seriesKey = pushdapi.SeriesKey

// totals returns the current value of every series of a node.
func totals(s *pushdapi.Stats) []pushdapi.Series {
	all := slices.Clone(s.Failures)
	add := func(k seriesKey, total uint64) { all = append(all, pushdapi.Series{SeriesKey: k, Total: total}) }
	add(seriesKey{Kind: kindConnections}, uint64(max(0, s.Connections.Total-s.Connections.Handshaking)))
	for _, transport := range []string{"ws", "sse", "stream", "poll"} {
		add(seriesKey{Kind: kindConnections, Part: transport}, uint64(max(0, s.Connections.ByProto[transport])))
	}
	add(seriesKey{Kind: kindEntry, Part: s.Node}, s.Totals.Published-min(s.Totals.Published, s.CheckPublished))
	add(seriesKey{Kind: kindCheck}, s.CheckPublished)
	add(seriesKey{Kind: kindGroup}, s.GroupMessages)
	add(seriesKey{Kind: pushdapi.RequestAck}, s.Acks)
	add(seriesKey{Kind: kindDiscard, Reason: "retain.bytes_max"}, s.Totals.RetainedEvicted)
	if b := s.Inbox; b != nil {
		add(seriesKey{Kind: kindStored}, b.Stored)
		add(seriesKey{Kind: kindDiscard, Reason: "inbox.age_max"}, b.DroppedBy[pushdapi.InboxAge])
		add(seriesKey{Kind: kindDiscard, Reason: "inbox.user_bytes_max"}, b.DroppedBy[pushdapi.InboxBytes])
	}
	for i := range s.Apps {
		add(seriesKey{Kind: kindConnections, App: s.Apps[i].Name}, uint64(max(0, s.Apps[i].Connections)))
	}
	for _, o := range s.Outcomes {
		if o.Request == pushdapi.RequestConnect || o.Request == pushdapi.RequestCommand {
			add(seriesKey{Kind: o.Request, App: o.App}, o.Total-o.RefusedTotal)
		}
	}
	for _, r := range slices.Concat(s.APIMessages, s.APIRefusals) {
		all = append(all, pushdapi.Series{SeriesKey: seriesKey{Kind: pushdapi.RequestPublish, Part: r.Name, Reason: r.Code}, Total: r.Total, Detail: r.Detail})
	}
	for _, r := range s.APIStrangers {
		all = append(all, pushdapi.Series{SeriesKey: seriesKey{Kind: pushdapi.RequestAPIInvalid, Part: r.Name, Reason: r.Code}, Total: r.Total, Detail: r.Detail})
	}
	for f, total := range webhooks(backEnds(s)...).failed {
		if f.reason != "retried" {
			add(seriesKey{Kind: pushdapi.RequestWebhook, Part: f.source, Reason: f.reason}, total)
		}
	}
	return all
}

// seriesRecorder turns totals into series. Steps begin at the same time on all nodes, so that their series add up.
type seriesRecorder struct {
	at     time.Time
	last   map[seriesKey]pushdapi.Series
	series []pushdapi.Series // without those that are all 0; never changed, because samples share it
}

// record reports whether a step has ended. A drain, a pause or a jump of the clock discards the history.
func (r *seriesRecorder) record(s *pushdapi.Stats) bool {
	at := s.At.Truncate(step)
	if at.Equal(r.at) || len(s.SilentLoop) > 0 {
		return false
	}
	before := *r
	*r = seriesRecorder{at: at, last: map[seriesKey]pushdapi.Series{}}
	continues := representative(s) && at.Sub(before.at) == step
	room := map[bool]int{false: seriesMax, true: seriesMax}
	for _, now := range totals(s) {
		then, failure := before.last[now.SeriesKey], now.Reason != ""
		count := growth(now.Total, then.Total)
		if now.Kind == kindConnections {
			count = float64(now.Total)
		}
		if continues {
			now.Counts = slices.Concat(then.Counts[max(0, len(then.Counts)+1-stepsMax):], pushdapi.Numbers{uint32(min(count, math.MaxUint32))})
		}
		// The node's connections are always there, because their length is that of the history.
		if now.SeriesKey != (seriesKey{Kind: kindConnections}) {
			for len(now.Counts) > 0 && now.Counts[0] == 0 {
				now.Counts = now.Counts[1:]
			}
		}
		r.last[now.SeriesKey] = now
		if len(now.Counts) > 0 && room[failure] > 0 {
			room[failure]--
			r.series = append(r.series, now)
		}
	}
	return true
}

// counts has a value for each step, the newest last.
type counts []float64

func (c counts) sum() (sum float64) {
	for _, n := range c {
		sum += n
	}
	return sum
}

func (c counts) mean() float64 { return c.sum() / float64(max(1, len(c))) }

func (c counts) last(n int) counts { return c[max(0, len(c)-n):] }

func (c counts) rate() float64 { return c.mean() / step.Seconds() }

// perSecond is units.Rate for a sentence, in which a dash would not read as 0.
func perSecond(rate float64) string { return cmp.Or(when(rate == 0, "0/s"), units.Rate(rate)) }

// series is the sum of the series with one key on several nodes.
type series struct {
	seriesKey
	counts         counts
	users          pushdapi.Numbers
	source, detail string
	nodes          []string // that have counted something recently
}

// history holds the series of some nodes, as far back as all of these know them.
type history struct {
	steps   int
	series  map[seriesKey]*series
	partial bool // a node has no history, or has left out some series
}

func historyOf(nodes ...*pushdapi.Stats) *history {
	h := &history{series: map[seriesKey]*series{}}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(s *pushdapi.Stats) bool { return s.Shadow })
	for _, s := range nodes {
		steps := 0
		for i := range s.Series {
			steps = max(steps, len(s.Series[i].Counts))
		}
		h.partial = h.partial || steps == 0 || len(s.Series) >= seriesMax
		if steps > 0 {
			h.steps = min(cmp.Or(h.steps, steps), steps)
		}
	}
	for _, s := range nodes {
		for i := range s.Series {
			h.add(s.Node, &s.Series[i])
		}
	}
	return h
}

func (h *history) add(node string, one *pushdapi.Series) {
	sum := h.series[one.SeriesKey]
	if sum == nil {
		sum = &series{seriesKey: one.SeriesKey, counts: make(counts, h.steps)}
		h.series[one.SeriesKey] = sum
	}
	before := sum.counts.last(recentSteps).sum()
	for age := 1; age <= min(h.steps, len(one.Counts)); age++ {
		sum.counts[h.steps-age] += float64(one.Counts[len(one.Counts)-age])
	}
	if sum.counts.last(recentSteps).sum() > before {
		sum.nodes, sum.source, sum.detail = append(sum.nodes, node), one.Source, one.Detail
		sum.users = pushdapi.AddToSketch(sum.users, one.Users...)
	}
}

// findingSince returns a finding that began in a step.
func (h *history) findingSince(v *View, onset int, message string, where ...string) Finding {
	f := finding(message, where...)
	f.Since = v.Now.Truncate(step).Add(-time.Duration(h.steps-onset) * step)
	return f
}

// of returns zeros for a series that does not exist.
func (h *history) of(k seriesKey) counts {
	if s := h.series[k]; s != nil {
		return s.counts
	}
	return make(counts, h.steps)
}

// successes returns the series of a kind that count no failures.
func (h *history) successes(kind string) (all []*series) {
	for _, s := range h.series {
		if s.Kind == kind && s.Reason == "" {
			all = append(all, s)
		}
	}
	return all
}

// total adds up the successes of a kind.
func (h *history) total(kind string) counts {
	sum := make(counts, h.steps)
	for _, s := range h.successes(kind) {
		for i, n := range s.counts {
			sum[i] += n
		}
	}
	return sum
}

// sorted returns all series, those with the most recent events first.
func (h *history) sorted() []*series {
	return slices.SortedFunc(maps.Values(h.series), func(a, b *series) int {
		return cmp.Or(cmp.Compare(b.counts.last(recentSteps).sum(), a.counts.last(recentSteps).sum()),
			cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.App, b.App), cmp.Compare(a.Part, b.Part), cmp.Compare(a.Reason, b.Reason))
	})
}
