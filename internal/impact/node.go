package impact

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// This file judges one node by itself, for guards and rollouts. Users whom an operator blocks are no harm there.

// UnservedShare returns the share of a node's users who are unserved now, or in the last 30 s were locked out, were cut
// off or missed a refused message. It is 0 if that is only one of several users.
func UnservedShare(s *pushdapi.Stats) float64 {
	var all, away pushdapi.Numbers
	for _, failure := range s.Failures {
		e := effectOf(failure.Kind)
		if failure.Kind == pushdapi.RequestUnsent {
			all = pushdapi.AddToSketch(all, failure.Users...)
		}
		intended := failure.Kind == pushdapi.RequestBlocked || failure.Reason == "kicked"
		// These clients get their messages. Short sessions that the node ends count as RequestClose.
		served := failure.Kind == pushdapi.RequestLoop || failure.Kind == pushdapi.RequestUnacked
		if e == nil || e.requests != "" || intended || served || routine(failure.SeriesKey) {
			continue
		}
		all = pushdapi.AddToSketch(all, failure.Users...)
		if e.beforeLogin {
			away = pushdapi.AddToSketch(away, failure.Users...)
		}
	}
	unserved, users := pushdapi.SketchCount(all), float64(s.Online[""].Users)+pushdapi.SketchCount(away)
	if unserved == 0 || unserved == 1 && users > 1 {
		return 0
	}
	return unserved / max(users, unserved)
}

// OfNode returns the incidents that the failures of one node show, measured against that node's own users.
func OfNode(s *pushdapi.Stats) []pushdapi.Incident {
	incidents := new(State).Next(s.At, s.Node, []Reading{ReadingOf(s)}, true).Impact().Incidents
	return slices.DeleteFunc(incidents, func(i pushdapi.Incident) bool {
		return i.Code == codeClientsBlocked || len(i.Nodes) == 0 // as for failed tests of other nodes
	})
}
