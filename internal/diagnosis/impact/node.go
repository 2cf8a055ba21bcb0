package impact

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

// This file measures one node by itself, for guards and rollouts.

// hurtUsers counts a node's users who are unserved now, or in the last 30 s were locked out, were cut off or missed a
// refused message.
func hurtUsers(failures []pushdapi.Series, online pushdapi.Online) keeperapi.Harm {
	h := keeperapi.Harm{Kind: keeperapi.HarmUnserved}
	var away pushdapi.Numbers
	var most float64
	for _, failure := range failures {
		e := effectOf(failure.Kind)
		if failure.Kind == pushdapi.RequestUnsent {
			e = &effect{text: "miss messages that the server API refuses"}
		}
		intended := failure.Kind == pushdapi.RequestBlocked || failure.Reason == "kicked"
		served := isAmbiguous(failure.SeriesKey) || failure.Kind == pushdapi.RequestUnacked
		if e == nil || e.requests != "" || intended || served || e.unproven || isListed(failure.Kind) || routine(failure.SeriesKey) {
			continue
		}
		h.Victims = pushdapi.AddToSketch(h.Victims, failure.Users...)
		if e.beforeLogin || failure.OutlastsConnection() {
			away = pushdapi.AddToSketch(away, failure.Users...)
		}
		if users := pushdapi.SketchCount(failure.Users); users > most {
			most = users
			h.Text = fmt.Sprintf("%s, with the reason %q", e.text, failure.Reason)
		}
	}
	h.Part = pushdapi.SketchCount(h.Victims)
	h.Of = max(h.Part, (float64(online.Users)+pushdapi.SketchCount(away))*pushdapi.DistinctShare([]pushdapi.Numbers{online.Sketch, away}))
	h.Users = pushdapi.AddToSketch(away, online.Sketch...)
	return h
}

// UnservedShare returns the share of a node's users who are hurt. It is 0 if that is only one of several users.
func UnservedShare(s *pushdapi.Stats) float64 {
	hurt := hurtUsers(s.Failures, s.Online[""])
	if hurt.Part == 1 && hurt.Of > 1 {
		return 0
	}
	return hurt.Ratio()
}

// Harms is harmsOf for statistics from a node's API, which lack the input of the health rules.
func Harms(public *pushdapi.Stats) []keeperapi.Harm {
	s := *public
	s.Online = map[string]pushdapi.Online{"": {}}
	for _, one := range s.Series {
		if one.Kind == kindOnline && len(one.Counts) > 0 {
			s.Online[one.App] = pushdapi.Online{Users: int64(one.Counts[len(one.Counts)-1]), Sketch: one.Users}
		}
	}
	if s.Service != nil {
		s.Online[""] = pushdapi.Online{Users: s.Service.Users, Silent: s.Service.Silent, Sketch: s.Online[""].Sketch}
	}
	return harmsOf(&s)
}

// harmsOf returns the shares that rollouts compare. Delays and failed requests count once they last, as in incidents.
func harmsOf(s *pushdapi.Stats) []keeperapi.Harm {
	a := &assessment{window: windowOf([]Reading{ReadingOf(s)}, true)}
	failures := map[string][]pushdapi.Series{} // by application
	requests := map[string]keeperapi.Harm{}
	logins := keeperapi.Harm{Kind: keeperapi.HarmLogins, Text: "are refused at a connection limit"}
	for _, one := range a.sorted() {
		if one.Kind == pushdapi.RequestConnect && (one.Reason == "max_conns" || one.Reason == "app_full") {
			logins.Part += one.counts.last(recentSteps).sum()
		}
		e := effectOf(one.Kind)
		switch {
		case one.Reason == "" || one.Kind == pushdapi.RequestTest || e != nil && e.stated && e.requests != "":
		case e != nil && (e.symptom || e.requests != "") && a.stepsOf(one, e, false) == 0:
		case e != nil && e.requests != "":
			if h := a.measure(e, []*series{one}, quietSteps); h.enough && h.share > requests[e.requests].Ratio() {
				requests[e.requests] = keeperapi.Harm{Kind: e.requests, Share: chance.Share{Part: h.failed, Of: h.failed / h.share}, Text: fmt.Sprintf("%s, with the reason %q", e.text, one.Reason)}
			}
		default:
			for _, app := range slices.Compact([]string{"", one.App}) {
				failures[app] = append(failures[app], pushdapi.Series{SeriesKey: one.key, Users: one.users})
			}
		}
	}
	everyone := s.Online[""]
	all := []keeperapi.Harm{{Kind: keeperapi.HarmSilent, Share: chance.Share{Part: float64(everyone.Silent), Of: float64(everyone.Users)}, Text: "have stopped answering"}}
	for app, online := range s.Online {
		h := hurtUsers(failures[app], online)
		if app != "" { // their sketches would make the node's reports too large
			h = keeperapi.Harm{Kind: h.Kind, App: app, Share: h.Share, Text: h.Text}
		} else if s.Service != nil {
			h.HandledSeconds = s.Service.Handled.S10
		}
		all = append(all, h)
	}
	if i := s.Impact; i != nil && i.Reported[pushdapi.StageToken]+i.Reported[pushdapi.StageConnect] > 0 {
		part := float64(i.Reported[pushdapi.StageToken]+i.Reported[pushdapi.StageConnect]) / float64(max(1, i.Nodes))
		all = append(all, keeperapi.Harm{Kind: keeperapi.HarmReported, Share: chance.Share{Part: part, Of: part + float64(everyone.Users)}, Text: "report that they cannot connect"})
	}
	logins.Of = logins.Part + a.successes(kindLogin, "", "").last(recentSteps).sum()
	return slices.AppendSeq(append(all, logins), maps.Values(requests))
}

// inIncident reports whether an open incident concerns a node, acknowledged or not.
func inIncident(s *pushdapi.Stats) bool {
	return s.Impact != nil && slices.ContainsFunc(slices.Concat(s.Impact.Incidents, s.Impact.Acknowledged), func(i pushdapi.Incident) bool {
		return len(i.Nodes) == 0 || slices.Contains(i.Nodes, s.Node)
	})
}

// harmHistory gives each harm its usual ratio. It forgets an incident when that ends.
type harmHistory struct {
	now      []keeperapi.Harm   // never changed, because samples share it
	calm     [][]keeperapi.Harm // the last steps without an open incident, the oldest first
	incident bool
}

func (h *harmHistory) add(harms []keeperapi.Harm, incident bool) {
	const calmSteps = recentSteps + 2 // an incident opens up to 30 s after its failures begin
	ended := h.incident && !incident && len(h.calm) > 0
	for i := range harms {
		one := &harms[i]
		old := sameHarm(h.now, one)
		one.Usual, one.Incident = towards(old.Usual, old.Ratio(), time.Minute), incident
		if ended {
			one.Usual = min(one.Usual, sameHarm(h.calm[0], one).Usual)
		}
	}
	if ended {
		h.calm = nil
	}
	if !incident {
		h.calm = append(h.calm[max(0, len(h.calm)+1-calmSteps):], harms)
	}
	h.now, h.incident = harms, incident
}

func sameHarm(all []keeperapi.Harm, like *keeperapi.Harm) keeperapi.Harm {
	for _, h := range all {
		if h.Kind == like.Kind && h.App == like.App {
			return h
		}
	}
	return keeperapi.Harm{}
}
