package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// connections returns pushdapi.Stats.PastConnections, from at most the given number of windows.
func (all trends) connections(current map[string]traffic, windows int) map[string][]int64 {
	past := map[string][]int64{}
	for app, now := range current {
		t := all[app]
		for _, p := range slices.Concat(t[len(t)-min(len(t), windows, gonePeriods+briefPeriods):], trend{now}) {
			if p.moved {
				past[app] = nil
			}
			past[app] = append(past[app], p.connections)
		}
	}
	return past
}

// fleetConnections adds up the past connections of an application, as far back as all nodes know them.
func fleetConnections(v *View, app string) (sum []int64) {
	for i, s := range slices.DeleteFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.Shadow }) {
		past := s.PastConnections[app]
		if i == 0 {
			sum = make([]int64, len(past))
		}
		sum = sum[max(0, len(sum)-len(past)):]
		for k, n := range past[len(past)-len(sum):] {
			sum[k] += n
		}
	}
	return sum
}

// levels returns the highest count that lasted for three windows, and the current count. Both are 0 for a short history.
func levels(past []int64) (usual, now int64) {
	for i := briefPeriods; i < len(past); i++ {
		usual, now = max(usual, slices.Min(past[i-briefPeriods:i+1])), past[i]
	}
	return usual, now
}

// clientsMoved reports whether other nodes have gained most of the clients that a node has lost.
func clientsMoved(v *View, s *pushdapi.Stats) (moved bool) {
	for app, past := range s.PastConnections {
		usual, now := levels(past)
		if usual-now < max(spreadMin, now) {
			continue
		}
		fleet := fleetConnections(v, app)
		shared, _ := levels(past[len(past)-len(fleet):])
		fleetUsual, fleetNow := levels(fleet)
		if 2*(fleetUsual-fleetNow) >= shared-now {
			return false
		}
		moved = true
	}
	return moved
}

// connectionsFalling finds a fleet that loses its clients as they reconnect. A node cannot tell that from a move.
func connectionsFalling(v *View) []Finding {
	nodes := v.answered()
	reported := func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(Problems(s), func(p pushdapi.Problem) bool { return p.Component == Clients && p.Code != problemClientsGone }) ||
			Has(s, problemClientsGone) && !clientsMoved(v, s)
	}
	if nodes == nil || !v.complete() {
		return nil
	}
	for _, app := range slices.Sorted(maps.Keys(nodes[0].PastConnections)) {
		past := fleetConnections(v, app)
		usual, now := levels(past)
		if usual == 0 {
			continue
		}
		lost, recent := usual-now, past[len(past)-1-briefPeriods:]
		lasts := 10*slices.Max(recent) <= 9*usual && 5*(now-slices.Min(recent)) < usual
		text := fmt.Sprintf("%sthe fleet's connections fell from %s to %s", when(app != "", "%s: ", app), units.Count(usual), units.Count(now))
		if lasts && lost >= max(affectedMin, now) && !slices.ContainsFunc(nodes, reported) {
			return []Finding{finding(text + "; test the certificate, DNS and load balancer with pushctl check URL")}
		}
	}
	return nil
}
