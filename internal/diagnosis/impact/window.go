package impact

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
)

const (
	windowSteps = 12
	recentSteps = 6 // about the time that the sketches of users cover
)

// Reading is the last minute of one node's history.
type Reading struct {
	Node   string            `json:"node"`
	Series []pushdapi.Series `json:"series"`
	Closed bool              `json:"closed,omitempty"` // the node takes no clients, as after a drain

	Cohorts  cohort.Table   `json:"cohorts,omitzero"`
	Attempts lockout.Report `json:"attempts"`
	Victims  []victimRows   `json:"victims,omitempty"`
}

// victimRows has the cohorts of the users who have one failure.
type victimRows struct {
	key
	Rows []cohort.Row `json:"rows"`
}

// ReadingOf returns the reading in a sample that has passed History.Record, without its cohorts.
func ReadingOf(s *pushdapi.Stats) Reading {
	r := Reading{Node: s.Node, Closed: !s.Ready()}
	for _, one := range s.Series {
		one.Counts = one.Counts[max(0, len(one.Counts)-windowSteps):]
		if slices.Max(one.Counts) > 0 || len(one.Users) > 0 || one.SeriesKey == (key{Kind: kindConnections}) {
			r.Series = append(r.Series, one)
		}
	}
	return r
}

// Reading returns a node's reading for the next call of Next.
func (s *State) Reading(sample *pushdapi.Stats) Reading {
	r := ReadingOf(sample)
	if !sample.Shadow {
		r.Cohorts = s.Cohorts.Table(sample.Node, sample.Sampled)
		connected := map[uint32]pushdapi.SampledUser{}
		for _, u := range sample.Sampled {
			connected[u.Hash] = u
		}
		for _, failure := range sample.Failures {
			if rows := cohort.Victims(sample.Node, &failure, connected); rows != nil {
				r.Victims = append(r.Victims, victimRows{failure.SeriesKey, rows})
			}
		}
		r.Attempts = s.Lockouts.Select(sample.Attempts, func(user uint32) bool { return connected[user].State != pushdapi.UserSilent })
	}
	return r
}

// counts has a value for each step, the newest last.
type counts []float64

func (c counts) sum() (sum float64) {
	for _, n := range c {
		sum += n
	}
	return sum
}

func (c counts) mean() float64 { return c.sum() / float64(max(1, len(c))) }

func (c counts) last(n int) counts { return c[max(0, len(c)-n):] }

func (c counts) now() float64 { return c.last(1).sum() }

func (c counts) median() float64 {
	sorted := counts(slices.Sorted(slices.Values(c)))
	return sorted[(len(c)-1)/2 : len(c)/2+1].mean()
}

// spread estimates the standard deviation from the differences between steps. Their median ignores a jump.
func (c counts) spread() float64 {
	const normal = 1.05 // the ratio of the two for a normal distribution
	differences := make(counts, len(c)-2)
	for i := range differences {
		differences[i] = math.Abs(c[i+2] - c[i])
	}
	return normal * differences.median()
}

func (c counts) add(other counts, factor float64) {
	for i, n := range other {
		c[i] = max(0, c[i]+factor*n)
	}
}

// series is the sum of the series with one key on all nodes.
type series struct {
	key
	counts         counts // of windowSteps
	users          pushdapi.Numbers
	listed         float64 // users who have not been served since; see package lockout
	forgotten      float64 // users who have left that list in this step, although they were not served
	source, detail string
	nodes          []string // that have counted something recently
	victims        []cohort.Row
}

// window is the last minute of a fleet.
type window struct {
	series map[key]*series
	tables []cohort.Table
	taking []string // the nodes that take clients
	// covered is the number of steps that some node knows, and known the number that all nodes know. A failure counts
	// in any step, but a low count of successes means something only in a known step.
	covered, known int
}

// windowOf adds up readings. complete says that every node that can be reached has given one.
func windowOf(readings []Reading, complete bool) *window {
	w := &window{series: map[key]*series{}}
	if complete {
		w.known = windowSteps
	}
	for _, r := range readings {
		steps := 0
		for i := range r.Series {
			steps = max(steps, min(len(r.Series[i].Counts), windowSteps))
		}
		for _, one := range inUsers(r.Series) {
			w.add(r.Node, &one)
		}
		for _, v := range r.Victims {
			w.at(v.key).victims = append(w.at(v.key).victims, v.Rows...)
		}
		w.tables = append(w.tables, r.Cohorts)
		if !r.Closed {
			w.taking = append(w.taking, r.Node)
		}
		w.covered, w.known = max(w.covered, steps), min(w.known, steps)
	}
	w.known = min(w.known, w.covered)
	w.countUsersOnce(readings)
	w.separateApps()
	return w
}

// inUsers replaces the connections of a node and its applications with their users, if the node counts those.
func inUsers(all []pushdapi.Series) []pushdapi.Series {
	if !slices.ContainsFunc(all, func(s pushdapi.Series) bool { return s.Kind == kindOnline }) {
		return all
	}
	all = slices.DeleteFunc(slices.Clone(all), func(s pushdapi.Series) bool { return s.Kind == kindConnections && s.Part == "" })
	for i := range all {
		if all[i].Kind == kindOnline {
			all[i].Kind = kindConnections
		}
	}
	return all
}

// countUsersOnce corrects the sums of connected users for the users who are on several nodes.
func (w *window) countUsersOnce(readings []Reading) {
	sketches := map[string][]pushdapi.Numbers{}
	for _, r := range readings {
		for _, one := range r.Series {
			if one.Kind == kindOnline {
				sketches[one.App] = append(sketches[one.App], one.Users)
			}
		}
	}
	for app, all := range sketches {
		sum, share := w.of(key{Kind: kindConnections, App: app}), pushdapi.DistinctShare(all)
		for i := range sum {
			sum[i] = math.Round(share * sum[i])
		}
	}
}

func (w *window) at(k key) *series {
	if w.series[k] == nil {
		w.series[k] = &series{key: k, counts: make(counts, windowSteps)}
	}
	return w.series[k]
}

func (w *window) add(node string, one *pushdapi.Series) {
	k := one.SeriesKey
	sum := w.at(k)
	before := sum.counts.last(recentSteps).sum()
	for age := 1; age <= min(windowSteps, len(one.Counts)); age++ {
		sum.counts[windowSteps-age] += float64(one.Counts[len(one.Counts)-age])
	}
	if sum.counts.last(recentSteps).sum() > before || len(one.Users) > 0 {
		sum.nodes, sum.source, sum.detail = append(sum.nodes, node), one.Source, one.Detail
		sum.users = pushdapi.AddToSketch(sum.users, one.Users...)
	}
}

// separateApps takes the applications out of the rows without an application, which are totals on a node.
func (w *window) separateApps() {
	for _, s := range w.sorted() {
		if s.Kind == kindConnections && s.Part == "" {
			w.at(key{Kind: kindUsers, App: s.App}).counts.add(s.counts, 1)
		}
	}
	for _, s := range w.sorted() {
		if s.App != "" && (s.Kind == kindUsers || s.Kind == kindLogin || s.Kind == kindPublished || s.Kind == kindDelivered) {
			w.at(key{Kind: s.Kind}).counts.add(s.counts, -1)
		}
	}
}

// of returns zeros for a series that does not exist.
func (w *window) of(k key) counts {
	if s := w.series[k]; s != nil {
		return s.counts
	}
	return make(counts, windowSteps)
}

// successes adds up the series of a kind that count no failures. An empty app or part selects all.
func (w *window) successes(kind, app, part string) counts {
	sum := make(counts, windowSteps)
	for k, s := range w.series {
		if k.Kind == kind && k.Reason == "" && (app == "" || k.App == app) && (part == "" || k.Part == part) {
			sum.add(s.counts, 1)
		}
	}
	return sum
}

// sorted returns all series in the order of their keys.
func (w *window) sorted() []*series {
	return slices.SortedFunc(maps.Values(w.series), func(a, b *series) int { return compareKeys(a.key, b.key) })
}

func compareKeys(a, b key) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.App, b.App), cmp.Compare(a.Part, b.Part), cmp.Compare(a.Reason, b.Reason))
}
