//go:build e2e && long

package e2e

import (
	"context"
	"flag"
	"fmt"
	"math"
	random "math/rand/v2"
	"slices"
	"testing"
	"time"
)

var (
	firstSeed  = flag.Uint64("referee.seed", 5001, "the first seed of the scores")
	atOnce     = flag.Int("referee.parallel", 10, "how many worlds run at once; too many overload the machine, and the clients then raise alarms")
	alertRules = flag.String("referee.rules", "../../../dashboards/alerts/pushfleet.yml", "the alert rules that were shipped with the programs in BIN")
)

const (
	learnFor    = 90 * time.Second // until the first silent connections have been closed
	flagWithin  = 45 * time.Second
	incidentFor = 2 * time.Minute // likewise
	clearWithin = 75 * time.Second
)

// score prints a result with its goal, and fails below its floor. Both are shares, so that -run can select some cases.
func score(t *testing.T, what string, got, of int, floor, goal float64) {
	t.Helper()
	t.Logf("score: %d of %d %s; the goal is %.0f", got, of, what, math.Ceil(goal*float64(of)))
	if float64(got) < floor*float64(of) {
		t.Errorf("that is below the floor of %.0f %%", 100*floor)
	}
}

// requiredIncidents must all be flagged.
func requiredIncidents(seed uint64) []situation {
	return []situation{
		newIncident(seed, "one carrier", "are cut off"),
		newIncident(seed+1, "one node", "lose most packets"),
		newIncident(seed+2, "one client version", "stop reading"),
		newIncident(seed+3, "event streams", "are behind a buffering proxy"),
		newIncident(seed+4, "everyone", "are cut off"),
	}
}

// generateIncident draws who is affected, what happens, and how.
func generateIncident(seed uint64) situation {
	r, all := random.New(random.NewPCG(seed, 1)), faults()
	f := all[seed%uint64(len(all))]
	names := []string{"everyone", "one node", "one application", "one carrier", "one client version"}
	if f.wholeNode {
		names = names[:2]
	}
	ways := []string{"at once", "slowly", "with an unrelated change", "in bursts"}
	if f.sticky {
		ways = ways[:3]
	}
	s := newIncident(seed, names[r.IntN(len(names))], f.name)
	s.way = ways[r.IntN(len(ways))]
	return s
}

// course is how the instruments have followed one incident.
type course struct {
	*ruling                       // after flagWithin
	quietBefore, flagged, cleared bool
	pages                         []string
}

func follow(t *testing.T, s situation) *course {
	w := newWorld(t, s.load)
	alerts, started := w.startPrometheus(), time.Now()
	pause(w.ctx, learnFor)
	c := &course{flagged: true, quietBefore: len(w.status().Problems) == 0 && alerts.fired("page", started) == nil}
	ctx, end := context.WithCancel(w.ctx)
	defer end()
	began := time.Now()
	victims := s.begin(ctx, w)
	for at := flagWithin; at <= incidentFor; at += 15 * time.Second {
		pause(w.ctx, time.Until(began.Add(at)))
		if len(w.status().Problems) == 0 {
			t.Logf("%v: not flagged after %v", &s, at)
			c.flagged = false
		}
		if at == flagWithin {
			c.ruling = s.rule(w, began, victims)
		}
	}
	c.pages = alerts.fired("page", began)
	end()
	for _, n := range w.fleet {
		w.setOn(n, "replay.ttl", "1m")
		w.setOn(n, "broadcast.rate_max", "0")
	}
	pause(w.ctx, clearWithin)
	left := w.status().Problems
	c.cleared = len(left) == 0
	t.Logf("%v: quiet before %v; pages %v; %v; left after its end: %v", &s, c.quietBefore, c.pages, c.ruling, left)
	return c
}

func TestScoreOfIncidents(t *testing.T) {
	programs(t)
	all := requiredIncidents(*firstSeed)
	required := len(all)
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprint(i))
		if i >= required {
			all = append(all, generateIncident(*firstSeed+uint64(i)))
		}
	}
	courses := make([]*course, len(all))
	inParallel(t, *atOnce, names, func(t *testing.T, i int) {
		courses[i] = follow(t, all[i])
		if c := courses[i]; i < required && (!c.flagged || all[i].scope == "everyone" && c.pages == nil) {
			t.Error("this incident must be flagged, and a blackout must page")
		}
	})
	courses = slices.DeleteFunc(courses, func(c *course) bool { return c == nil })
	count := func(what string, floor, goal float64, is func(*course) bool) {
		score(t, what, len(courses)-len(slices.DeleteFunc(slices.Clone(courses), is)), len(courses), floor, goal)
	}
	count("crowds are healthy before their incident", 0.95, 1, func(c *course) bool { return c.quietBefore })
	count("incidents are flagged within 45 s and until they end", 0.9, 0.9, func(c *course) bool { return c.flagged })
	count("have the right number of users", 0.8, 0.8, (*course).usersRight)
	count("have no delay that top or why gets wrong", 0.8, 1, func(c *course) bool { return c.waitRight() && c.whyRight() })
	count("are gone 75 s after their end", 0.9, 1, func(c *course) bool { return c.cleared })
}
