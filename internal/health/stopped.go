package health

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

const (
	steadySteps  = 10 // before a stop, so that the end of a short batch does not count
	stoppedSteps = 4
	stoppedShare = 0.25 // of the usual count
)

// stop is the collapse of a steady series.
type stop struct {
	onset int     // the step in which it fell, which belongs to neither side
	usual float64 // for each step
}

func (p stop) before(c counts) float64 { return c[:p.onset].last(steadySteps).mean() }

func (p stop) after(c counts) float64 { return c[p.onset+1:].mean() }

// spares reports whether another series has kept at least half of its level.
func (p stop) spares(c counts) bool { return 2*p.after(c) >= p.before(c) }

// stopOf compares with the weakest steady time, so that the end of a burst is no stop. A stop that outlasts the steady
// time is the new normal.
func stopOf(c counts) (stop, bool) {
	steady := 1
	for i := 2; i < len(c)-stoppedSteps; i++ {
		steady++
		if c[i-2]+c[i-1] == 0 {
			steady = 0
		}
		after := c[i+1:]
		if steady < steadySteps || len(after) > steady {
			continue
		}
		usual := c[i-2 : i].mean()
		for k := i - steadySteps; k < i; k += 2 {
			usual = min(usual, c[k:k+2].mean())
		}
		if slices.Max(after) <= stoppedShare*usual && shortfall(usual, after) >= 3.5 {
			return stop{i, usual}, true
		}
	}
	return stop{}, false
}

// trafficStopped finds a part of the traffic that has stopped while the clients are still there. A single node cannot
// tell that from a move to another node.
func trafficStopped(v *View) (all []Finding) {
	h := historyOf(v.answered()...)
	if h.partial || !v.complete() {
		return nil
	}
	connections := h.of(seriesKey{Kind: kindConnections})
	for _, s := range h.sorted() {
		p, stopped := stopOf(s.counts)
		if s.Reason != "" || !stopped || !p.spares(connections) || p.after(connections) < usersMin {
			continue
		}
		if text := h.describeStop(s, p); text != "" {
			all = append(all, h.findingSince(v, p.onset, when(s.App != "", "%s: ", s.App)+text))
		}
	}
	return all[:min(len(all), findingsMax)]
}

// describeStop returns "" if the stop is harmless, or follows from another one.
func (h *history) describeStop(s *series, p stop) string {
	fell := fmt.Sprintf("fell from %s to %s", perSecond(p.before(s.counts)/step.Seconds()), perSecond(p.after(s.counts)/step.Seconds()))
	published := h.total(kindEntry)
	continues := p.after(published) > stoppedShare*p.before(published)
	fewer := p.before(published)-p.after(published) > p.usual/2
	switch s.Kind {
	case pushdapi.RequestPublish:
		tests := 2*p.before(h.of(seriesKey{Kind: kindCheck})) > p.usual
		refused := slices.ContainsFunc(h.rises(), func(r rise) bool {
			return slices.Contains([]string{pushdapi.RequestPublish, pushdapi.RequestAPIInvalid, pushdapi.RequestAPITLS}, r.Kind) && max(r.onset-p.onset, p.onset-r.onset) <= 2
		})
		return when(!tests && !refused && !h.takenOver(s, p), "messages of the publisher with the token %s %s; check whether that back end hangs, or a proxy or firewall blocks its requests", s.Part, fell)
	case kindEntry:
		return when(continues && fewer && shortfall(p.before(published), published[p.onset+1:]) > 3,
			"messages published through %s %s, and have not moved to other nodes; check whether a publisher hangs, or cannot reach that node", s.Part, fell)
	case kindGroup:
		return when(continues, "group messages that reach a subscriber %s, while other messages flow; compare the group names of the back end (pushctl top groups) with those of the clients (pushctl top groups --by members)", fell)
	case kindStored:
		refused := slices.ContainsFunc(h.rises(), func(r rise) bool { return r.Kind == pushdapi.RequestPublish && r.Reason == "store" })
		return when(continues && !refused, "stored messages %s, while other messages flow; check pushctl store, their publisher, and the class that it sets", fell)
	case pushdapi.RequestAck:
		return when(p.spares(h.of(seriesKey{Kind: kindStored})), "acknowledgements of stored messages %s, although messages are still stored; check that the clients send ack, and the user names in pushctl inbox", fell)
	case pushdapi.RequestCommand:
		return fmt.Sprintf("successful commands and messages of clients %s; check the latest release of the clients", fell)
	case kindConnections:
		return when(s.Part != "" && p.usual >= affectedMin, "connections over the transport %s fell from %s to %s; test the proxy with pushctl check URL",
			s.Part, units.Count(int64(p.usual)), units.Count(int64(p.after(s.counts))))
	}
	return ""
}

// takenOver reports whether another series of the kind has gained the traffic, as when a token is replaced.
func (h *history) takenOver(s *series, p stop) bool {
	return slices.ContainsFunc(h.successes(s.Kind), func(other *series) bool {
		usual := p.before(other.counts)
		return p.after(other.counts)-usual > p.usual/2 && shortfall(usual, other.counts[p.onset+1:]) < -3
	})
}
