package impact

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	learnTime   = 3 * time.Minute // in which a level moves most of the way to the counts
	forgetTime  = 24 * time.Hour  // likewise, for a chronic failure that becomes rarer
	steadySteps = 8               // after which more traffic is the usual level at once
	countMin    = 0.05            // below which a level is forgotten
	levelsMax   = 1024
)

// level is the usual count of a series.
type level struct {
	key
	Count  float64   `json:"count"`            // in one step
	Spread float64   `json:"spread,omitempty"` // the standard deviation of a success's counts
	Users  float64   `json:"users,omitempty"`  // who were connected while a failure had that count
	Fell   time.Time `json:"fell,omitzero"`    // since when a success has been below the level
}

// usualOf returns the usual count of a series. More users may have more failures.
func (a *assessment) usualOf(k key) float64 {
	l := a.usual[k]
	if l == nil {
		return 0
	}
	if l.Users < usersMin {
		return l.Count
	}
	return l.Count * max(1, a.connected(k.App)/l.Users)
}

// connected returns the connections of an application, or of the fleet for "".
func (a *assessment) connected(app string) float64 {
	return a.of(key{Kind: kindConnections, App: app}).now()
}

// hasLevel reports whether a series has a usual level. A failure that leaves users unserved has none.
func hasLevel(k key) bool {
	e := effectOf(k.Kind)
	return k.Reason == "" || e != nil && e.chronic
}

func (a *assessment) set(k key, count float64) {
	if a.usual[k] == nil {
		a.usual[k] = &level{key: k}
	}
	a.usual[k].Count = count
	if k.Reason != "" {
		a.usual[k].Users = a.connected(k.App)
	}
}

// concerned returns the series whose levels an incident is measured against.
func (e *entry) concerned() []key {
	all := slices.Concat(e.Failures, e.Awaited)
	if e.ID.Kind == pushdapi.RequestTest || e.ID.Kind == kindLogin {
		all = append(all, e.ID)
	}
	if e.Users > 0 {
		all = append(all, key{Kind: kindConnections, App: e.App}, key{Kind: kindUsers, App: e.App})
	}
	for _, k := range e.Awaited {
		if k.Kind == kindUsers {
			all = append(all, key{Kind: kindPublished, App: k.App}, key{Kind: kindDelivered, App: k.App})
		}
	}
	return all
}

// accept makes the current counts the usual levels of an incident.
func (a *assessment) accept(e *entry) {
	a.accepted = append(a.accepted, e.ID)
	for _, k := range e.concerned() {
		c := a.of(k)
		if k.Reason != "" {
			a.set(k, max(c.last(2).mean(), c.last(recentSteps).mean()))
		} else {
			a.set(k, 0) // it is learned again from the counts that last
			a.usual[k].Fell = time.Time{}
		}
	}
}

// learn moves the usual levels towards the counts, except those that an incident concerns.
func (a *assessment) learn() {
	frozen := map[key]bool{}
	for _, e := range a.open {
		for _, k := range e.concerned() {
			frozen[k] = true
		}
	}
	for k := range a.usual {
		a.at(k)
	}
	for _, s := range a.sorted() {
		switch {
		case frozen[s.key] || !hasLevel(s.key):
		case s.Reason != "":
			a.learnBackground(s)
		case s.Kind == pushdapi.RequestTest: // its level counts the steps in which the test has passed
			if s.counts.now() > 0 {
				a.set(s.key, min(passesMin, a.usualOf(s.key)+1))
			}
		case s.Kind != kindLeave && a.known >= recentSteps:
			a.learnSuccess(s.key, s.counts.last(a.known))
		}
	}
}

func towards(from, to float64, within time.Duration) float64 {
	return from + (to-from)*Step.Seconds()/within.Seconds()
}

// learnSuccess follows the median, which neither a burst nor the first steps of an incident change.
func (a *assessment) learnSuccess(k key, c counts) {
	steady := c.last(steadySteps)
	lasting := min(steady[:len(steady)/2].median(), steady[len(steady)/2:].median())
	usual := towards(a.usualOf(k), c.median(), learnTime)
	if usual < (1-fallShare)*lasting || k.Kind == kindUsers && usual < lasting {
		usual = lasting
	}
	isNew := a.usualOf(k) == 0
	a.set(k, usual)
	if l := a.usual[k]; isNew {
		l.Spread = c.spread()
	} else {
		l.Spread = towards(l.Spread, c.spread(), learnTime/3)
	}
}

// learnBackground follows the chronic failures, such as the expiry of messages to offline users.
func (a *assessment) learnBackground(s *series) {
	usual := a.usualOf(s.key)
	earlier := s.counts[:windowSteps-recentSteps].mean() // before a rise could have been found
	switch {
	case a.covered > 0 && a.young:
		a.set(s.key, max(usual, s.counts.last(a.covered).mean()))
	case a.covered < windowSteps:
	case earlier < usual:
		a.set(s.key, towards(usual, earlier, forgetTime))
	default:
		a.set(s.key, towards(usual, earlier, learnTime))
	}
}

// levels returns the levels that are worth keeping, in the order of their keys.
func (a *assessment) levels() (all []level) {
	for _, k := range slices.SortedFunc(maps.Keys(a.usual), compareKeys) {
		if l := a.usual[k]; l.Count >= countMin {
			all = append(all, *l)
		}
	}
	if len(all) > levelsMax {
		slices.SortStableFunc(all, func(a, b level) int { return int(b.Count - a.Count) })
		all = all[:levelsMax]
	}
	return all
}
