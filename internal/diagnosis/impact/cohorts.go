package impact

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
)

// kindCohort is the kind in the ID of a cohort's incident.
const kindCohort = "cohort"

func keyOfCohort(id cohort.ID) key {
	k := key{Kind: kindCohort, Part: id.String()}
	if id.Kind == cohort.App {
		k.App = id.Name
	}
	return k
}

// assessCohorts gives each outage of a cohort an incident. If the failures of its unserved users already have one, that
// incident names the cohort instead.
func (a *assessment) assessCohorts(before *cohort.State) {
	in := cohort.Input{Tables: a.tables, Taking: a.taking, LockedOut: slices.ContainsFunc(a.open, (*entry).locksOut)}
	for _, o := range before.Outages {
		if slices.Contains(a.accepted, keyOfCohort(o.ID)) {
			in.Accepted = append(in.Accepted, o.ID)
		}
	}
	failure := a.mostUnserved()
	var failing *entry
	if failure != nil {
		in.Failing = a.stepsOf(failure, effectOf(failure.Kind), false) > 0
		failing = a.entry(key{Kind: failure.Kind, App: failure.App})
	}
	a.cohorts = before.Next(in)
	for _, o := range a.cohorts.Outages {
		e := a.entry(keyOfCohort(o.ID))
		switch {
		case e != nil:
		case o.Silent:
			e = a.begin(keyOfCohort(o.ID), codeClientsGone, cohort.LastingSteps)
		case failing != nil:
			o.Annotate(&failing.Incident)
			continue
		case o.Calm > 0 || !in.Failing:
			continue
		default:
			e = a.begin(keyOfCohort(o.ID), effectOf(failure.Kind).code, cohort.LastingSteps)
			e.Evidence = fmt.Sprintf("%s with the reason %q%s", effectOf(failure.Kind).counted, failure.Reason, adviceFor(failure.Kind, failure.Reason))
		}
		o.Describe(&e.Incident)
	}
}

// addUp gives an incident of silent or late clients all its victims. One cause can hit several cohorts, and a congested
// path makes a few users late and many more silent.
func (a *assessment) addUp(e *entry) {
	e.Together = 0
	if e.Quiet || e.ID.Kind != kindCohort && e.ID.Kind != pushdapi.RequestLate && e.ID.Kind != pushdapi.RequestDelay {
		return
	}
	if hurt, of := a.cohorts.Hurt(e.App); hurt > 1.2*float64(e.Users)+usersMin {
		e.Together = int64(hurt + 0.5)
		e.Share = max(e.Share, hurt/max(hurt, of))
	}
}

// mostUnserved returns the failure that has the most unserved users, or nil.
func (a *assessment) mostUnserved() (most *series) {
	for _, s := range a.sorted() {
		if isState(s.Kind) && len(s.users) > 0 && (most == nil || pushdapi.SketchCount(s.users) > pushdapi.SketchCount(most.users)) {
			most = s
		}
	}
	return most
}
