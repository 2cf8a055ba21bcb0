// Package impact measures which users of a fleet are not served, and since when. Each node keeps one History of
// its counts. State.Next adds up the last minute of all nodes.
//
// A failure that hurts a fixed share of the users opens an incident, and never becomes usual. So do logins that stop,
// and a cohort whose users fall silent; see package cohort. Evidence that anybody could forge is only a notice.
//
// An incident ends with evidence of recovery, and the levels that it
// concerns are not learned while it lasts. An acknowledged incident stays listed, but is no problem unless it grows.
//
// The package does no I/O and reads no clock.
package impact

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/internal/diagnosis/trend"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Format is the version of State, on disk and between nodes.
const Format = 1

// staleAfter is the pause after which the usual levels of a fleet without incidents are learned again.
const staleAfter = time.Hour

// State is all that an assessment remembers. The zero value is a new fleet. Its methods do not change it.
type State struct {
	Format  int                 `json:"format"`
	Round   uint64              `json:"round"` // counts the assessments of the fleet, by whichever node
	At      time.Time           `json:"at"`
	By      string              `json:"by"`
	Nodes   int                 `json:"nodes"`
	Usual   []level             `json:"usual,omitempty"`
	Open    []entry             `json:"open,omitempty"`
	Notices []pushdapi.Incident `json:"notices,omitempty"`
	Cohorts cohort.State        `json:"cohorts,omitzero"`

	Lockouts   lockout.List     `json:"lockouts,omitempty"`
	Unwatched  bool             `json:"unwatched,omitempty"`   // see pushdapi.Impact
	TestLogins map[string]bool  `json:"test_logins,omitempty"` // likewise
	Reported   map[string]int64 `json:"reported,omitempty"`    // likewise
	Samples    pushdapi.Samples `json:"samples,omitzero"`
	Trend      trend.Trend      `json:"trend,omitzero"`
	Users      float64          `json:"users,omitempty"` // see pushdapi.Impact.UsualUsers
}

// entry is an open incident.
type entry struct {
	pushdapi.Incident
	ID           key     `json:"id"`                 // that of its series, without a reason
	Failures     []key   `json:"failures,omitempty"` // that have risen
	Awaited      []key   `json:"awaited,omitempty"`  // successes that have fallen, and must return
	Needed       float64 `json:"needed,omitempty"`   // successes that would prove a recovery
	Proven       float64 `json:"proven,omitempty"`   // successes since the last failure
	Quiet        bool    `json:"quiet,omitempty"`    // the failures have stopped
	Named        bool    `json:"named,omitempty"`    // State.Lockouts has had most of its users
	GaveUp       float64 `json:"gave_up,omitempty"`  // users who have left that list without a login
	Acknowledged bool    `json:"acknowledged,omitempty"`
}

// assessment is one run of State.Next.
type assessment struct {
	*window
	now      time.Time
	young    bool // the fleet has had no time to learn its chronic failures
	usual    map[key]*level
	falls    map[key]int // the result of fall for each success that has fallen
	open     []*entry
	accepted []key // the IDs of the incidents that have just become the usual state
	cohorts  cohort.State
	notices  []pushdapi.Incident
	samples  pushdapi.Samples
}

// Next returns the state after one more step. by is the node that assesses, and complete says that every node that it
// can reach has given a reading.
func (s *State) Next(now time.Time, by string, readings []Reading, complete bool) *State {
	a := &assessment{window: windowOf(readings, complete), now: now, young: s.Round < windowSteps, usual: map[key]*level{}, falls: map[key]int{}}
	for _, l := range s.Usual {
		if hasLevel(l.key) && (len(s.Open) > 0 || l.Reason != "" || now.Sub(s.At) < staleAfter) {
			a.usual[l.key] = &l
		}
	}
	for _, e := range s.Open {
		e.Failures, e.Awaited = slices.Clone(e.Failures), slices.Clone(e.Awaited)
		if e.isAccepted(now) && a.covered >= lastingSteps {
			a.accept(&e)
		} else {
			a.open = append(a.open, &e)
		}
	}
	lockouts := a.listUsers(s.Lockouts, readings)
	if a.known > 0 && (len(readings) == s.Nodes || s.Round == 0) { // a node that starts or stops takes reports that no reading has
		a.countSamples(s.Samples)
	}
	a.findFalls()
	a.assessFailures()
	a.joinRenamed()
	a.assessLogins()
	a.assessCohorts(&s.Cohorts)
	a.assessCut(s.Cohorts.Usual().Silent)
	a.open = slices.DeleteFunc(a.open, a.recovered)
	a.noticeFalls()
	a.learn()

	next := &State{Format: Format, Round: s.Round + 1, At: now, By: by, Nodes: len(readings), Usual: a.levels(), Notices: a.notices, Cohorts: a.cohorts,
		Lockouts: lockouts, TestLogins: a.testLogins(), Reported: a.reported(), Samples: a.samples, Trend: s.Trend}
	if steps := min(a.known, recentSteps); steps > 0 {
		rate := func(kind string) float64 { return a.successes(kind, "", "").last(steps).mean() / Step.Seconds() }
		next.Trend = s.Trend.Add(pushdapi.Activity{At: now, Users: int64(a.connected("")), Logins: rate(kindLogin), Deliveries: rate(kindDelivered)})
	}
	if next.Users = a.connected(""); now.Sub(s.At) < staleAfter {
		next.Users = max(next.Users, towards(s.Users, next.Users, learnTime))
	}
	next.Unwatched = len(next.TestLogins) == 0 && a.known == windowSteps
	for _, e := range a.open {
		a.describeMissing(e)
		a.addUp(e)
		e.returnIfGrown()
		e.Peak = max(e.Peak, e.Share)
		next.Open = append(next.Open, *e)
	}
	slices.SortStableFunc(next.Open, func(a, b entry) int { return cmp.Compare(b.Share, a.Share) })
	return next
}

// Impact returns the public part of the state, or nil before the first assessment.
func (s *State) Impact() *pushdapi.Impact {
	if s.Round == 0 {
		return nil
	}
	impact := &pushdapi.Impact{At: s.At, By: s.By, Nodes: s.Nodes, Notices: s.nameURL(s.Notices), UsualUsers: int64(math.Round(s.Users)), UsualSilent: s.Cohorts.Usual().Silent,
		LockedOut: s.lockedOut(), Unwatched: s.Unwatched, TestLogins: s.TestLogins, Reported: s.Reported, Samples: s.Samples, Activity: s.Trend.Ends()}
	for i := range s.Open {
		switch e := &s.Open[i]; {
		case !e.Acknowledged:
			impact.Incidents = append(impact.Incidents, e.incident())
		case e.Ack != nil:
			impact.Acknowledged = append(impact.Acknowledged, e.incident())
		}
	}
	impact.Incidents = s.nameURL(impact.Incidents)
	return impact
}

// Changes returns the incidents that have begun or returned since an earlier state, and those that have ended.
func (s *State) Changes(before *State) (begun, ended []pushdapi.Incident) {
	for _, e := range s.Open {
		if !e.Acknowledged && !slices.ContainsFunc(before.Open, func(old entry) bool { return e.isLike(&old) && !old.Acknowledged }) {
			begun = append(begun, e.Incident)
		}
	}
	for _, old := range before.Open {
		if !slices.ContainsFunc(s.Open, func(e entry) bool { return e.isLike(&old) }) {
			ended = append(ended, old.Incident)
		}
	}
	return begun, ended
}

// isLike reports whether two incidents have the same name in the timeline.
func (e *entry) isLike(other *entry) bool { return e.App == other.App && e.Code == other.Code }

func (e *entry) incident() pushdapi.Incident {
	i := e.Incident
	i.Severity = pushdapi.SeverityWarning
	if max(i.Peak, i.Share) >= CriticalShare {
		i.Severity = pushdapi.SeverityCritical
	}
	if e.Together > 0 {
		i.Message += "; in all, about " + units.Plural(e.Together, "user") + " are affected"
	}
	if e.Quiet {
		i.Evidence += "; these failures have stopped, but nothing shows a recovery yet"
	}
	return i
}

// entry returns the open incident with an ID, or nil.
func (a *assessment) entry(id key) *entry {
	for _, e := range a.open {
		if e.ID == id {
			return e
		}
	}
	return nil
}

// begin opens an incident that has lasted for some steps.
func (a *assessment) begin(id key, code string, steps int) *entry {
	e := &entry{ID: id, Incident: pushdapi.Incident{Code: code, App: id.App, Since: a.ago(steps)}}
	a.open = append(a.open, e)
	return e
}

// ago returns the start of the last steps.
func (a *assessment) ago(steps int) time.Time {
	return a.now.Truncate(Step).Add(-time.Duration(steps) * Step)
}

// include adds keys to a set.
func include(set []key, keys ...key) []key {
	for _, k := range keys {
		if !slices.Contains(set, k) {
			set = append(set, k)
		}
	}
	return set
}
