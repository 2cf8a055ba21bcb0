package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

const (
	problemFailuresRising = "failures_rising"

	baselineSteps = 6 // that must precede a rise
	recentSteps   = 6
	riseFactor    = 4
	usersMin      = 4
)

// rise is a failure that has become much more frequent, has lasted, and affects users.
type rise struct {
	*series
	onset    int    // the step in which it began
	evidence string // that users are affected
}

func (h *history) rises() (all []rise) {
	for _, s := range h.sorted() {
		if s.Reason == "" {
			continue
		}
		if onset := h.onsetOf(s); onset > 0 {
			if evidence := h.harm(s, onset); evidence != "" {
				all = append(all, rise{s, onset, evidence})
			}
		}
	}
	return all
}

// onsetOf returns the step from which a failure is frequent, or 0. More connections may have more failures.
func (h *history) onsetOf(s *series) (onset int) {
	connections := h.of(seriesKey{Kind: kindConnections, App: s.App})
	best := 0.0
	for i := baselineSteps; i < h.steps; i++ {
		if s.counts[i] == 0 || connections[i-baselineSteps] == 0 {
			continue
		}
		grown := max(1, connections.last(recentSteps).mean()/connections[:i].mean())
		usual := grown * (s.counts[:i].sum() + 1) / float64(i)
		after := s.counts[i:]
		recent := after.last(recentSteps)
		likelihood := after.sum() * math.Log(after.mean()/usual)
		if recent.mean() > riseFactor*usual && persists(recent, 2*usual) && likelihood > best {
			onset, best = i, likelihood
		}
	}
	return onset
}

// persists reports whether counts have exceeded a level in three steps, over more than 10 s, and until recently.
func persists(c counts, level float64) bool {
	var high []int
	for i, n := range c {
		if n > level {
			high = append(high, i)
		}
	}
	return len(high) >= 3 && slices.Max(high)-high[0] >= 3 && slices.Max(high) >= len(c)-2
}

// harm returns the evidence that a failure affects users, or "" if scanners or a few bad clients explain it.
func (h *history) harm(s *series, onset int) string {
	recent := s.counts[onset:].last(recentSteps)
	often := when(recent.sum() >= affectedMin, "%s times in %s", units.Count(int64(recent.sum())), units.Seconds(float64(len(recent))*step.Seconds()))
	users := pushdapi.SketchCount(s.users)
	several := when(users >= usersMin, "about %s", units.Plural(int64(users), "user"))
	switch s.Kind {
	case kindDiscard, pushdapi.RequestWebhook:
		return often
	case pushdapi.RequestStore: // its users need not be connected
		return several
	case pushdapi.RequestPublish:
		accepted := h.of(seriesKey{Kind: s.Kind, Part: s.Part})
		if accepted.sum() > 0 {
			return when(recent.mean() > affectedShareMin*accepted.last(len(recent)).mean(), "%s", often)
		}
		fallthrough
	case pushdapi.RequestAPIInvalid, pushdapi.RequestAPITLS:
		return when(h.replaces(s, onset, pushdapi.RequestPublish), "in place of accepted messages")
	}
	// Every client may leave, or renew its token, once.
	routine := (s.Reason == "gone" || s.Reason == "expired") && recent.sum() < 2*users
	connections := h.of(seriesKey{Kind: kindConnections, App: s.App})
	switch {
	case routine:
		return ""
	case several != "" && users > affectedShareMin*slices.Max(connections.last(recentSteps)):
		return several
	case !precedesLogin(s.Kind):
		return ""
	}
	return cmp.Or(h.keepsOut(s, onset), when(h.replaces(s, onset, pushdapi.RequestConnect), "in place of successful connects"))
}

func precedesLogin(kind string) bool {
	return slices.Contains([]string{pushdapi.RequestTLS, pushdapi.RequestInvalid, pushdapi.RequestBlocked, pushdapi.RequestConnect}, kind)
}

// replaces reports whether steady successes of a kind fell when a failure began. Scanners do not cause that.
func (h *history) replaces(s *series, onset int, kind string) bool {
	return slices.ContainsFunc(h.successes(kind), func(good *series) bool {
		before, after := good.counts[:onset].last(baselineSteps), good.counts[onset+1:]
		usual := min(before[:baselineSteps/2].mean(), before[baselineSteps/2:].mean())
		if kind == pushdapi.RequestConnect { // connects that fill a node end by themselves
			level := h.of(seriesKey{Kind: kindConnections, App: good.App})[:onset].last(baselineSteps)
			usual -= max(0, level[baselineSteps-1]-level[0]) / (baselineSteps - 1)
		}
		fell := func(c counts) bool { return c.mean() < 0.75*usual && shortfall(usual, c) > 3 }
		return fell(after[:min(len(after), recentSteps)]) && fell(after.last(recentSteps)) &&
			(kind == pushdapi.RequestPublish || 2*s.counts[onset:].mean() > usual-after.mean()) // a request can hold many messages
	})
}

// shortfall returns by how many standard deviations of random arrivals some counts are below the usual count.
func shortfall(usual float64, c counts) float64 {
	expected := usual * float64(len(c))
	return (expected - c.sum()) / math.Sqrt(max(1, expected))
}

// keepsOut describes the connections that were lost when a failure began, if the failures can be their attempts to return.
func (h *history) keepsOut(s *series, onset int) string {
	for _, level := range h.sorted() {
		if level.Kind != kindConnections || level.Part != "" {
			continue
		}
		c := level.counts
		usual, now := slices.Min(c[onset-4:onset-1]), c[h.steps-1]
		lost := usual - max(now, c[min(h.steps-1, onset+recentSteps)])
		failed := s.counts[onset:].last(recentSteps)
		admitted := h.of(seriesKey{Kind: pushdapi.RequestConnect, App: level.App}).last(len(failed) - 1)
		if lost >= max(usersMin, spreadShareMin*usual, math.Sqrt(usual)) && failed.sum() >= lost && admitted.sum() < lost {
			return fmt.Sprintf("connections%s fell from %s to %s", when(level.App != "", " of %s", level.App), units.Count(int64(usual)), units.Count(int64(now)))
		}
	}
	return ""
}

// failureTexts say what happens when a series of a kind counts a failure.
var failureTexts = map[string]string{
	pushdapi.RequestTLS:        "TLS handshakes fail",
	pushdapi.RequestAPITLS:     "TLS handshakes of back ends fail",
	pushdapi.RequestInvalid:    "connects are refused as invalid",
	pushdapi.RequestAPIInvalid: "server API requests are refused",
	pushdapi.RequestPublish:    "server API requests are refused",
	pushdapi.RequestBlocked:    "clients are blocked",
	pushdapi.RequestClose:      "connections are closed",
	pushdapi.RequestResume:     "returning clients miss messages",
	pushdapi.RequestStore:      "unacknowledged stored messages are dropped",
	pushdapi.RequestWebhook:    "events are lost",
	kindDiscard:                "a retention limit deletes messages",
}

func (r rise) String() string {
	return fmt.Sprintf("%s%s%s with the reason %q (%s, up from %s; %s%s)%s", when(r.App != "", "%s: ", r.App),
		cmp.Or(failureTexts[r.Kind], r.Kind+" requests are refused"), when(r.Part != "", " for %s", r.Part), r.Reason,
		perSecond(r.counts[r.onset:].last(recentSteps).rate()), perSecond(r.counts[:r.onset].rate()),
		r.evidence, when(r.source != "", ", last from %s", r.source), explain(r.Kind, r.Reason, r.detail))
}

// unreported removes the rises whose reason one of the problems names already.
func unreported(rises []rise, problems []pushdapi.Problem) []rise {
	return slices.DeleteFunc(slices.Clone(rises), func(r rise) bool {
		return slices.ContainsFunc(problems, func(p pushdapi.Problem) bool {
			return p.Code != problemFailuresRising && strings.Contains(p.Message, strconv.Quote(r.Reason))
		})
	})
}

// failuresRising judges the sum of all nodes, each of which may see too few failures to tell.
func failuresRising(v *View) (all []Finding) {
	var problems []pushdapi.Problem
	for _, s := range v.answered() {
		problems = append(problems, s.Problems...)
	}
	h := historyOf(v.answered()...)
	for _, r := range unreported(h.rises(), problems) {
		all = append(all, h.findingSince(v, r.onset, r.String(), r.nodes...))
	}
	return all[:min(len(all), findingsMax)]
}

// findingsMax limits the findings of one rule about series.
const findingsMax = 3

// disguised returns the invalid requests that have turned out to come from users, as failed connects and publishes.
func disguised(v *View) (all []pushdapi.Outcome) {
	requests := map[string]string{pushdapi.RequestInvalid: pushdapi.RequestConnect, pushdapi.RequestAPIInvalid: pushdapi.RequestPublish}
	for _, r := range historyOf(v.answered()...).rises() {
		if request := requests[r.Kind]; request != "" {
			rate := pushdapi.Windows{S1: r.counts.last(1).rate(), S10: r.counts.last(2).rate(), S100: r.counts.last(20).sum() / 100}
			all = append(all, pushdapi.Outcome{Request: request, Refused: uint64(r.counts.last(3).sum()), Reason: r.Reason,
				Source: cmp.Or(r.source, r.Part), Rate: rate, RefusedRate: rate})
		}
	}
	return all
}
