package impact

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// This file counts the users who cannot get in: those whose attempts fail, and those whose attempts no longer arrive.

// listUsers updates the list of users, and gives each series its listed users.
func (a *assessment) listUsers(before lockout.List, readings []Reading) lockout.List {
	var reports []lockout.Report
	for _, r := range readings {
		if r.Series != nil { // otherwise the node has no current sample
			reports = append(reports, r.Attempts)
		}
	}
	list := before.Next(reports, a.refusedClients)
	for cause, users := range list.Count() {
		k := key{Kind: cause.Kind, App: cause.App, Reason: cause.Reason}
		if k.Kind == "" {
			k.Kind, k.Reason = pushdapi.RequestDelay, pushdapi.DelayRepeated
		}
		k.Reason = cmp.Or(k.Reason, pushdapi.ReconnectNewClient)
		a.at(k).listed = users
	}
	for cause, users := range before.Forgotten(list).Count() {
		a.at(key{Kind: cause.Kind, App: cause.App, Reason: cause.Reason}).forgotten = users
	}
	return list
}

func (a *assessment) refusedClients(app string) (clients float64) {
	for k, s := range a.series {
		if k.App == app && (k.Kind == pushdapi.RequestConnect || isListed(k.Kind)) {
			clients += pushdapi.SketchCount(s.users)
		}
	}
	return clients
}

// reported counts the users whose clients report a failure, by stage.
func (a *assessment) reported() map[string]int64 {
	users := map[string]int64{}
	for _, stage := range pushdapi.ReportStages() {
		failures := slices.DeleteFunc(a.sorted(), func(s *series) bool { return s.Kind != pushdapi.ReportedKind(stage) })
		users[stage] = int64(victims(failures))
	}
	return users
}

// hiddenVictims estimates the users behind requests that are too large to name a user, or whose token nobody vouches
// for. Anybody can send those, so they count only if a known client has the same failure, and as far as users are missing.
// They overlap with the known clients, because a user can be known to one node and a stranger to the next.
func (a *assessment) hiddenVictims(failures []*series) (users float64) {
	const retries = 2 // of a client in recentSteps
	for _, s := range failures {
		strangers := pushdapi.SketchCount(a.at(key{Kind: pushdapi.RequestUnverified, App: s.App, Part: pushdapi.StageLogin, Reason: s.Reason}).users)
		if s.Reason == "head_too_large" {
			strangers = s.counts.last(recentSteps).sum() / retries
		}
		if everyone := (key{Kind: kindConnections, App: s.App}); len(s.users) > 0 && (s.Kind == pushdapi.RequestConnect || s.Kind == pushdapi.RequestInvalid) {
			users = max(users, min(strangers, a.usualOf(everyone)-a.connected(s.App)))
		}
	}
	return math.Round(users)
}

// lockedOut returns the number of listed users, and of those whose logins no longer arrive.
func (s *State) lockedOut() int64 {
	var users float64
	for _, n := range s.Lockouts.Count() {
		users += n
	}
	for _, e := range s.Open {
		if e.ID.Kind == kindLogin || e.ID.Kind == kindCut {
			users += float64(e.Users)
		}
	}
	return int64(math.Round(users))
}

const (
	trickleShare = 0.05 // of the usual logins, up to which they have stopped
	missedMin    = 14   // logins; chance leaves out that many about once in a million times
)

// assessLogins opens and updates the incidents of applications whose logins have stopped.
func (a *assessment) assessLogins() {
	for _, s := range a.sorted() {
		if s.Kind != kindLogin || a.entry(s.key) != nil || slices.ContainsFunc(a.open, func(e *entry) bool { return e.explainsMissingLogins(s.App) }) {
			continue
		}
		steps := a.stoppedFor(s)
		if steps == 0 {
			continue
		}
		users := key{Kind: kindUsers, App: s.App}
		before := a.of(users).last(steps + 1)[0]
		fell := fmt.Sprintf("logins fell from %s to almost none", perSecond(a.usualOf(s.key)))
		// Users who close their connections are not missing. The logins of other applications offset their closes.
		if left := a.of(key{Kind: kindLeave}).last(steps).sum() - a.successes(kindLogin, "", "").last(steps).sum(); 2*left > before-a.of(users).now() {
			a.notices = append(a.notices, pushdapi.Incident{Code: codeTrafficStopped, App: s.App, Since: a.ago(steps), Message: fell, Next: checkURL})
			continue
		}
		a.set(users, max(a.usualOf(users), before)) // an earlier incident may have kept their level from growing
		e := a.begin(s.key, codeTrafficStopped, steps)
		e.Symptom, e.Next = true, checkURL
		e.Evidence = fell + ", while connections break and messages are published as usual; check DNS, the load balancer and the login service"
	}
	for _, e := range a.open {
		if e.ID.Kind == kindLogin {
			a.describeStop(e)
		}
	}
}

// locksOut reports whether an incident keeps many users away, against the operator's will.
func (e *entry) locksOut() bool {
	return !e.Acknowledged && e.Share >= fallShare && (e.ID.Kind == kindLogin || e.ID.Kind == kindCut || e.explainsMissingLogins(e.App))
}

func (e *entry) explainsMissingLogins(app string) bool {
	effect := effectOf(e.ID.Kind)
	return effect != nil && effect.beforeLogin && (e.App == "" || e.App == app)
}

// stoppedFor returns for how many steps logins have stopped, or 0 unless that shows a lockout. Logins also stop when a
// crowd has arrived, but then no user is missing. At the end of an event, users leave much faster than they came.
func (a *assessment) stoppedFor(logins *series) (steps int) {
	usual, known := a.usualOf(logins.key), logins.counts.last(a.known)
	for steps < len(known) && known.last(steps+1).mean() <= trickleShare*usual {
		steps++
	}
	if steps < quietSteps || steps > len(known)-2 {
		return 0
	}
	everyone := key{Kind: kindUsers, App: logins.App}
	users := a.of(everyone).last(steps + 1)
	present := min(1, users[0]/max(1, a.usualOf(everyone))) // no logins are expected from users who left earlier
	missed, missing := present*usual*float64(steps), users[0]-users.now()
	abrupt := known[:len(known)-steps].last(lastingSteps).mean() >= usual/2
	publishing := a.remaining(key{Kind: kindPublished, App: logins.App}) >= 0.5
	if !abrupt || !publishing || missed < missedMin || missing < max(usersMin, missed/4) || missing > 2*missed {
		return 0
	}
	return steps
}

func (a *assessment) describeStop(e *entry) {
	if a.known < lastingSteps {
		return
	}
	usual := max(1, a.usualOf(key{Kind: kindUsers, App: e.App}))
	e.Users = max(1, int64(math.Round(a.missing(e.App))))
	e.Share = float64(e.Users) / usual
	e.Message = fmt.Sprintf("logins have stopped, and about %s of the usual %s are missing", units.Count(e.Users), units.Plural(int64(math.Round(usual)), "user"))
}

// loginsResumed reports whether clearly more than a trickle of logins arrives again.
func (a *assessment) loginsResumed(e *entry) bool {
	recent := a.of(e.ID).last(lastingSteps)
	return recent.sum() >= usersMin && recent.mean() > 2*trickleShare*a.usualOf(e.ID)
}
