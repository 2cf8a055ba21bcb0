package impact

import (
	"fmt"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// This file finds users whom something in front of the nodes has disconnected, and does not let back in. The attempts
// of those users never arrive. The evidence is the others, who were disconnected with them and returned at once.

const (
	kindCut = "cut" // in the ID of the incident

	cutSteps       = 2   // within which the connections break
	reconnectSteps = 5   // in which clients reconnect, if they can
	returningShare = 0.2 // of the broken connections, whose clients must have returned
)

// assessCut opens or updates the incident. silent is the usual share of sleeping clients, which do not reconnect.
func (a *assessment) assessCut(silent float64) {
	id, everyone := key{Kind: kindCut}, key{Kind: kindConnections}
	for steps := reconnectSteps + cutSteps - 1; steps <= a.known-lastingSteps && a.entry(id) == nil; steps++ {
		if broken := a.brokenBefore(steps, silent); broken > 0 {
			a.set(everyone, (1-silent)*a.of(everyone).last(steps + 1)[0])
			e := a.begin(id, codeClientsGone, steps)
			e.Symptom = true
			e.Next = checkURL
			e.Evidence = units.Plural(int64(broken), "connection") + " broke together, and only some of their clients have reached a node since; check the load balancer's limits and its list of nodes"
		}
	}
	if e := a.entry(id); e != nil && a.known >= lastingSteps {
		usual := max(1, math.Round(a.usualOf(everyone)))
		missing := max(0, usual-a.connected(""))
		e.Needed = max(e.Needed, missing/2)
		e.Proven = 2*e.Needed - missing
		e.Users = int64(missing)
		e.Share = missing / usual
		e.Message = fmt.Sprintf("about %s of %s were disconnected and have not returned", units.Count(e.Users), units.Plural(int64(usual), "user"))
	}
}

// brokenBefore returns how many connections broke some steps ago, or 0 unless that has left users locked out. It judges
// by the WebSockets, because only those show whether a client has left on purpose.
func (a *assessment) brokenBefore(steps int, silent float64) (broken float64) {
	for k, s := range a.series {
		if k.Kind == pushdapi.RequestClose && k.Reason == "gone" {
			broken += s.counts.last(steps)[:cutSteps].sum() - cutSteps*s.counts.last(a.known)[:a.known-steps].mean()
		}
	}
	sockets, users := a.of(key{Kind: kindConnections, Part: "ws"}).last(steps+1), a.of(key{Kind: kindConnections}).last(steps+1)
	missingSockets, missingUsers := (1-silent)*sockets[0]-sockets.now(), (1-silent)*users[0]-users.now()
	if missingSockets < fallShare*sockets[0] || min(missingSockets, missingUsers) < max(missedMin, fallShare/2*users[0]) || broken < missingSockets {
		return 0
	}
	if slices.Max(sockets[cutSteps:]) > sockets[0]-missingSockets/2 { // they have left later
		return 0
	}
	logins := a.successes(kindLogin, "", "").last(a.known)
	usualLogins := logins[:a.known-steps].mean()
	returned := logins.last(steps).sum() - float64(steps)*usualLogins
	left := a.of(key{Kind: kindLeave}).last(steps).sum() - float64(steps)*usualLogins
	recovering := sockets.now()-sockets.last(lastingSteps)[0] > missingSockets/4
	explained := slices.ContainsFunc(a.open, func(e *entry) bool { return 2*float64(e.Users) >= missingUsers })
	if returned < max(missedMin, returningShare*broken) || left > missingSockets/2 || recovering || explained {
		return 0
	}
	return broken
}
