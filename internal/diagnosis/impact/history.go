package impact

import (
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Step is the time that one count of a series covers, and the time between two assessments.
const Step = 5 * time.Second

const (
	historySteps = 120
	seriesMax    = 256 // of successes, and as many of failures
)

// The kinds of series, beside the requests of package pushdapi.
const (
	kindConnections = "connections"         // a level, not a count
	kindOnline      = pushdapi.SeriesOnline // connected users, likewise
	kindLogin       = "login"               // sessions other than polls
	kindEntry       = "entry"               // messages published through a node
	kindPublished   = "published"
	kindDelivered   = "delivered"
	kindStored      = "stored"
	kindLeave       = "leave"   // connections that the client has closed on purpose
	kindLost        = "lost"    // messages that were dropped before a connection's queue
	kindDiscard     = "discard" // messages that a retention limit has deleted

	// kindUsers exists only in a window, where kindConnections also counts users. Its row without an application is
	// no total.
	kindUsers = "users"
)

type key = pushdapi.SeriesKey

// History turns the totals of a node into series. Steps begin at the same time on all nodes, so that their series
// add up. The zero value is ready to use. It is not safe for concurrent use.
type History struct {
	at     time.Time
	last   map[key]pushdapi.Series
	series []pushdapi.Series  // without those that are all 0; never changed, because samples share it
	past   map[string][]int64 // likewise; see pushdapi.Stats.PastConnections
	harms  harmHistory
}

// Record adds a sample to the history, and the history to the sample.
func (h *History) Record(s *pushdapi.Stats) {
	at := s.At.Truncate(Step)
	if !at.Equal(h.at) && len(s.SilentLoop) == 0 { // a silent loop's counters are missing
		h.endStep(at, s)
		s.Series = h.series
		h.harms.add(harmsOf(s), inIncident(s))
	}
	s.Harms = h.harms.now
	s.Series, s.PastConnections = h.series, h.past
}

func (h *History) endStep(at time.Time, s *pushdapi.Stats) {
	before := h.last
	*h = History{at: at, last: map[key]pushdapi.Series{}, past: map[string][]int64{}, harms: h.harms}
	room := map[bool]int{false: seriesMax, true: seriesMax}
	for _, now := range totals(s) {
		then, failure := before[now.SeriesKey], now.Reason != ""
		count := growth(now.Total, then.Total)
		if now.Kind == kindConnections || now.Kind == kindOnline {
			count = now.Total
		}
		if before != nil && !s.Shadow {
			kept := then.Counts[max(0, len(then.Counts)+1-historySteps):]
			now.Counts = slices.Concat(kept, pushdapi.Numbers{uint32(min(count, math.MaxUint32))})
		}
		if now.Kind == kindConnections && now.Part == "" {
			h.past[now.App] = pastConnections(now)
		}
		// The node's connections are always there, because their length is that of the history. So is a failure
		// whose users are still affected.
		for now.SeriesKey != (key{Kind: kindConnections}) && len(now.Counts) > min(1, len(now.Users)) && now.Counts[0] == 0 {
			now.Counts = now.Counts[1:]
		}
		h.last[now.SeriesKey] = now
		if len(now.Counts) > 0 && room[failure] > 0 {
			room[failure]--
			h.series = append(h.series, now)
		}
	}
}

// pastConnections returns every second count of the last 200 s.
func pastConnections(s pushdapi.Series) []int64 {
	const length = 21
	past := []int64{int64(s.Total)}
	for i := len(s.Counts) - 3; i >= 0 && len(past) < length; i -= 2 {
		past = append(past, int64(s.Counts[i]))
	}
	slices.Reverse(past)
	return past
}

func growth(now, then uint64) uint64 { return now - min(now, then) }

// totals returns the current value of every series of a node.
func totals(s *pushdapi.Stats) []pushdapi.Series {
	var all []pushdapi.Series
	add := func(k key, total uint64) { all = append(all, pushdapi.Series{SeriesKey: k, Total: total}) }
	add(key{Kind: kindConnections}, uint64(max(0, s.Connections.Total-s.Connections.Handshaking)))
	add(key{Kind: kindConnections, Part: "ws"}, uint64(max(0, s.Connections.ByProto["ws"])))
	for app, online := range s.Online {
		all = append(all, pushdapi.Series{SeriesKey: key{Kind: kindOnline, App: app}, Total: uint64(online.Users), Users: online.Sketch})
		add(key{Kind: kindLogin, App: app}, online.Logins)
	}
	published := growth(s.Totals.Published, s.CheckPublished)
	add(key{Kind: kindEntry, Part: s.Node}, published)
	if len(s.Links) == 0 { // such a node drops a duplicate before it counts it
		published += s.DroppedBy["duplicate"]
	}
	add(key{Kind: kindPublished}, published)
	add(key{Kind: kindDelivered}, growth(s.Totals.Delivered, s.CheckDelivered))
	add(key{Kind: kindLeave}, s.ClosedBy["client"])
	for _, reason := range []string{"link_full", "inbox_full", "memory"} {
		add(key{Kind: kindLost, Reason: reason}, s.DroppedBy[reason])
	}
	add(key{Kind: kindDiscard, Reason: "retain.bytes_max"}, s.Totals.RetainedEvicted)
	if b := s.Inbox; b != nil {
		add(key{Kind: kindStored}, b.Stored)
		add(key{Kind: kindDiscard, Reason: "inbox.age_max"}, b.DroppedBy[pushdapi.InboxAge])
		add(key{Kind: kindDiscard, Reason: "inbox.user_bytes_max"}, b.DroppedBy[pushdapi.InboxBytes])
	}
	for i := range s.Apps {
		a := &s.Apps[i]
		add(key{Kind: kindConnections, App: a.Name}, uint64(max(0, a.Connections)))
		add(key{Kind: kindPublished, App: a.Name}, a.Published)
		add(key{Kind: kindDelivered, App: a.Name}, a.Delivered)
	}
	for _, o := range s.Outcomes {
		if o.Request == pushdapi.RequestConnect || o.Request == pushdapi.RequestSubscribe || o.Request == pushdapi.RequestCommand {
			add(key{Kind: o.Request, App: o.App}, o.Total-o.RefusedTotal)
		}
	}
	return slices.Concat(all, s.Failures, apiTotals(s), webhookTotals(s))
}

func apiTotals(s *pushdapi.Stats) (all []pushdapi.Series) {
	add := func(kind, app string, r pushdapi.TrafficRow) {
		all = append(all, pushdapi.Series{SeriesKey: key{Kind: kind, App: app, Part: r.Name, Reason: r.Code}, Total: r.Total + r.Extra, Detail: r.Detail})
	}
	for _, r := range s.APIMessages {
		add(pushdapi.RequestPublish, "", r)
	}
	for _, r := range s.APIRefusals {
		add(pushdapi.RequestPublish, s.TokenApps[r.Name], r)
	}
	return all
}

func webhookTotals(s *pushdapi.Stats) (all []pushdapi.Series) {
	sums := map[key]uint64{}
	for _, e := range s.BackEnds() {
		sums[key{Kind: pushdapi.RequestWebhook, Part: e.To}] += e.Sent
		for reason, n := range e.DroppedBy {
			sums[key{Kind: pushdapi.RequestWebhook, Part: e.To, Reason: reason}] += n
		}
	}
	for k, total := range sums {
		all = append(all, pushdapi.Series{SeriesKey: k, Total: total})
	}
	return all
}
