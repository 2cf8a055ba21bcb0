package impact

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

// The recordings come from package drills: 60 users, a drill from beginStep to endStep, and then its undoing.
const beginStep, endStep, lastStep = 14, 26, 38

// recording has the readings of all nodes for each step, each with the counts of that step only.
type recording [][]Reading

func load(t *testing.T, name string) (r recording) {
	t.Helper()
	file, err := os.Open("testdata/" + name + ".jsonl.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	text, err := gzip.NewReader(file)
	for lines := json.NewDecoder(text); err == nil; {
		var step []Reading
		if err = lines.Decode(&step); err == nil {
			r = append(r, step)
		}
	}
	if err != io.EOF || len(r) != lastStep {
		t.Fatalf("%d steps: %v", len(r), err)
	}
	return r
}

// replay assesses steps in virtual time.
type replay struct {
	now     time.Time
	state   *State
	windows map[string]map[key]pushdapi.Numbers // by node
}

func newReplay() *replay {
	return &replay{now: time.Date(2026, 3, 1, 12, 0, 2, 0, time.UTC), state: &State{}, windows: map[string]map[key]pushdapi.Numbers{}}
}

func (r *replay) step(step []Reading) *pushdapi.Impact {
	var readings []Reading
	for _, node := range step {
		before, after := r.windows[node.Node], map[key]pushdapi.Numbers{}
		reading := Reading{Node: node.Node, Series: slices.Clone(node.Series), Closed: node.Closed, Cohorts: node.Cohorts, Attempts: node.Attempts, Victims: node.Victims}
		for k := range before {
			if !slices.ContainsFunc(node.Series, func(s pushdapi.Series) bool { return s.SeriesKey == k }) {
				reading.Series = append(reading.Series, pushdapi.Series{SeriesKey: k, Counts: pushdapi.Numbers{0}})
			}
		}
		for i := range reading.Series {
			s := &reading.Series[i]
			earlier := before[s.SeriesKey]
			s.Counts = slices.Concat(earlier[max(0, len(earlier)+1-windowSteps):], s.Counts)
			after[s.SeriesKey] = s.Counts
		}
		r.windows[node.Node] = after
		readings = append(readings, reading)
	}
	r.now = r.now.Add(Step)
	r.state = r.state.Next(r.now, "gw-1", readings, true)
	return r.state.Impact()
}

func (r *replay) run(steps recording) (last *pushdapi.Impact) {
	for _, step := range steps {
		last = r.step(step)
	}
	return last
}

// restart ends all processes of the fleet, which keep only their file.
func (r *replay) restart(t *testing.T) {
	text, err := json.Marshal(r.state)
	r.state = &State{}
	if err != nil || json.Unmarshal(text, r.state) != nil {
		t.Fatal(err)
	}
	clear(r.windows)
}

func describe(all []pushdapi.Incident) (text string) {
	for _, i := range all {
		text += fmt.Sprintf("%s %s: %s: %s\n", i.Severity, i.Code, i.Message, i.Evidence)
	}
	return text
}

// An assessment comes 2 s after the end of its step, so the fifth step is known after 27 s.
func TestIncidentsAreFlaggedWithin30SecondsUntilTheyEnd(t *testing.T) {
	f := func(name string, usersMin, usersMax int64, want ...string) {
		t.Run(name, func(t *testing.T) {
			r := newReplay()
			for i, step := range load(t, name) {
				got := r.step(step).Incidents
				text := describe(got)
				if testing.Verbose() && text != "" {
					t.Logf("step %d: %s", i, text)
				}
				if (i < beginStep || i == lastStep-1) && got != nil || i >= beginStep+4 && i < endStep && got == nil {
					t.Fatalf("step %d: got %q", i, text)
				}
				if i != endStep-1 {
					continue
				}
				for _, word := range want {
					if !strings.Contains(text, word) {
						t.Errorf("no %q in %q", word, text)
					}
				}
				began := r.now.Add(-time.Duration(i+1-beginStep) * Step)
				if users := got[0].Users; users < usersMin || users > usersMax || got[0].Since.Sub(began).Abs() > 20*time.Second {
					t.Errorf("%d users since %v, want %d to %d since %v", users, got[0].Since, usersMin, usersMax, began)
				}
			}
		})
	}
	f("wrong-key", 27, 33, "critical connects_refused", `"signature"`)
	f("frozen-clients", 27, 33, "critical clients_late", "pings")
	f("forbidden-group", 17, 20, "subscribes_refused", `"forbidden"`)
	f("denied-addresses", 13, 17, "clients_blocked", `"denied"`)
	f("node-full", 10, 45, "connects_refused", "conns.max")
	f("no-replay", 10, 60, "failures_rising", "replay.ttl")
	f("kick-loop", 9, 11, "warning failures_rising", `"kicked"`)
	f("too-large", 0, 0, "critical publishes_refused", `"oversize"`)
	f("crawling-publishes", 0, 0, "attempts_failing", `"abandoned"`)
}

func TestSituationsWithoutEvidenceOfHarmRaiseNoIncident(t *testing.T) {
	f := func(name, notice string) {
		t.Run(name, func(t *testing.T) {
			r, notices := newReplay(), ""
			for i, step := range load(t, name) {
				got := r.step(step)
				if got.Incidents != nil {
					t.Fatalf("step %d: %s", i, describe(got.Incidents))
				}
				notices += describe(got.Notices)
			}
			if !strings.Contains(notices, notice) || name == "steady" && notices != "" {
				t.Errorf("got the notices %q, want %q", notices, notice)
			}
		})
	}
	for _, name := range []string{"steady", "broadcast", "phones-sleep", "two-bad-clients", "scanner", "forged-tokens", "campaign", "drain", "users-leave", "load-test-ends"} {
		f(name, "")
	}
	// The nodes cannot tell these outages from the harmless situations below.
	f("balancer-refuses", "")
	f("wrong-names", "compare the names")
	f("repeated-ids", "duplicates")
	f("lull", "traffic_stopped")
}

func TestOutageOfSixHoursStaysUntilItEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("computes in one goroutine, where the race detector has nothing to find")
	}
	lockout := load(t, "balancer-refuses")
	// The refused clients soon stop trying, and the fleet then sees only that they are missing.
	for _, name := range []string{"node-full", "wrong-key"} {
		r, drill := newReplay(), load(t, name)
		since := r.run(drill[:endStep]).Incidents[0].Since
		for i := range int(6 * time.Hour / Step) {
			if i == 2000 {
				r.restart(t)
			}
			got := r.step(lockout[endStep-6+i%6]).Incidents
			if len(got) == 0 || !got[0].Since.Equal(since) || got[0].Severity != pushdapi.SeverityCritical || i > 12 && got[0].Users < 35 {
				t.Fatalf("%s, step %d: %s", name, i, describe(got))
			}
		}
		if got := r.run(lockout[endStep:]).Incidents; got != nil {
			t.Errorf("%s, after the repair: %s", name, describe(got))
		}
	}
}

func TestAcknowledgedIncidentReturnsOnlyIfItRecurs(t *testing.T) {
	for _, name := range []string{"wrong-key", "denied-addresses", "frozen-clients", "too-large"} {
		r, drill := newReplay(), load(t, name)
		r.run(drill[:endStep])
		if _, ended := r.state.Acknowledge(pushdapi.Acknowledgement{App: "other"}, "maria", r.now); ended != nil {
			t.Errorf("%s: ended the incident of another application", name)
		}
		var ended []pushdapi.Incident
		if r.state, ended = r.state.Acknowledge(pushdapi.Acknowledgement{}, "maria", r.now); ended == nil || r.state.Impact().Incidents != nil {
			t.Fatalf("%s: ended %v", name, ended)
		}
		for i := range 120 {
			if got := r.step(drill[endStep-6+i%6]); got.Incidents != nil || got.Acknowledged == nil {
				t.Fatalf("%s, step %d after the acknowledgement: %+v", name, i, got)
			}
		}
		r.run(drill[endStep:])
		if got := r.run(drill[:endStep]).Incidents; got == nil {
			t.Errorf("%s: the same incident is not found again", name)
		}
	}
}

func sketchOf(users float64) (sketch pushdapi.Numbers) {
	for user := range int(min(users, 64)) {
		sketch = append(sketch, uint32(float64(user+1)*math.MaxUint32/(users+1)))
	}
	return sketch
}

// The steady recording is scaled by the time of day, from 60 users at night to 60,000 at noon. A few of them always
// have a wrong token, and a scanner comes and goes.
func TestThreeDaysOfDailyCyclesRaiseNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("computes in one goroutine, where the race detector has nothing to find")
	}
	steady, r := load(t, "lull")[:beginStep], newReplay()
	const day = int(24 * time.Hour / Step)
	for i := range testsize.Pick(3, 1) * day {
		scale := math.Pow(1000, (1-math.Cos(2*math.Pi*float64(i)/float64(day)))/2)
		node := Reading{Node: "gw-1"}
		for _, s := range steady[i%len(steady)][0].Series {
			s.Counts = pushdapi.Numbers{uint32(scale * float64(s.Counts[0]))}
			s.Users = sketchOf(scale * 10) // of the closes
			node.Series = append(node.Series, s)
		}
		bad := pushdapi.Series{SeriesKey: key{Kind: pushdapi.RequestConnect, Reason: "signature"}, Counts: pushdapi.Numbers{uint32(2 * scale)}}
		bad.Users = sketchOf(2 * scale) // 3 % of the users
		scanner := pushdapi.Series{SeriesKey: key{Kind: pushdapi.RequestInvalid, Reason: "not_found"}, Counts: pushdapi.Numbers{uint32(i / 500 % 2 * 100)}}
		node.Series = append(node.Series, bad, scanner)
		if got := r.step([]Reading{node}).Incidents; got != nil {
			t.Fatalf("at %v: %s", r.now, describe(got))
		}
	}
}

func tableOf(node string, users, unserved uint32) cohort.Table {
	all := cohort.Row{ID: cohort.ID{Kind: cohort.Fleet}, Users: float64(users), Unserved: float64(unserved)}
	own := all
	own.ID = cohort.ID{Kind: cohort.Node, Name: node}
	own.Victims = sketchOf(all.Unserved)
	return cohort.Table{Rows: []cohort.Row{all, own}, Back: sketchOf(all.Users / 2)} // a node with 60 users has the 30 victims
}

// The network of one node is slow, and its clients move to the other node.
func TestIncidentStaysWhileItsNodeHasNoClients(t *testing.T) {
	f := func(name string, end Reading) {
		t.Run(name, func(t *testing.T) {
			r := newReplay()
			reading := func(node string, connections, late uint32) Reading {
				return Reading{Node: node, Cohorts: tableOf(node, connections, late), Series: []pushdapi.Series{
					{SeriesKey: key{Kind: kindConnections}, Counts: pushdapi.Numbers{connections}},
					{SeriesKey: key{Kind: pushdapi.RequestConnect}, Counts: pushdapi.Numbers{connections / 10}},
					{SeriesKey: key{Kind: pushdapi.RequestLate, Reason: "socket"}, Counts: pushdapi.Numbers{late}, Users: sketchOf(float64(late))}}}
			}
			run := func(steps int, readings ...Reading) string {
				return describe(r.run(slices.Repeat(recording{readings}, steps)).Incidents)
			}
			run(30, reading("gw-1", 30, 0), reading("gw-2", 30, 0))
			run(12, reading("gw-1", 30, 0), reading("gw-2", 30, 30))
			if got := run(120, reading("gw-1", 60, 0), reading("gw-2", 0, 0)); !strings.Contains(got, "nothing shows a recovery") {
				t.Fatalf("got %q after ten minutes", got)
			}
			if got := run(1, reading("gw-1", 60, 0), end); got != "" {
				t.Errorf("got %q at the end", got)
			}
		})
	}
	f("a client returns", Reading{Node: "gw-2", Cohorts: tableOf("gw-2", 1, 0)})
	f("the node is drained", Reading{Node: "gw-2", Closed: true})
}

// steps repeats one step of a node that has these counts.
func steps(n int, counts map[key]uint32) recording {
	reading := Reading{Node: "gw-1"}
	for k, count := range counts {
		s := pushdapi.Series{SeriesKey: k, Counts: pushdapi.Numbers{count}}
		if k.Reason != "" {
			s.Users = sketchOf(float64(count))
		}
		reading.Series = append(reading.Series, s)
	}
	return slices.Repeat(recording{{reading}}, n)
}

func TestUsualConnectionsAreNotLearnedFromALockout(t *testing.T) {
	r := newReplay()
	connections, blocked := key{Kind: kindConnections}, key{Kind: pushdapi.RequestBlocked, Reason: "denied"}
	r.run(steps(30, map[key]uint32{connections: 60}))
	got := describe(r.run(steps(240, map[key]uint32{connections: 30, blocked: 30})).Incidents)
	if !regexp.MustCompile(`about 30 of (5[89]|60) users`).MatchString(got) {
		t.Errorf("got %q after 20 minutes", got)
	}
	if got := r.run(steps(60, map[key]uint32{connections: 30})).Incidents; got == nil {
		t.Error("the incident ended when the users gave up")
	}
}

func TestRevokedTokenIsOneIncidentAcrossARestart(t *testing.T) {
	r := newReplay()
	connections, accepted := key{Kind: kindConnections}, key{Kind: pushdapi.RequestPublish, Part: "backend"}
	r.run(steps(30, map[key]uint32{connections: 60, accepted: 75}))
	before := r.run(steps(20, map[key]uint32{connections: 60, {Kind: accepted.Kind, Part: "backend", Reason: "token"}: 75})).Incidents
	r.restart(t)
	after := r.run(steps(20, map[key]uint32{connections: 60, {Kind: accepted.Kind, Part: unknownToken, Reason: "token"}: 75})).Incidents
	if len(before) != 1 || len(after) != 1 || !after[0].Since.Equal(before[0].Since) || strings.Contains(after[0].Evidence, "have stopped") {
		t.Errorf("before the restart: %s after it: %s", describe(before), describe(after))
	}
	if got := r.run(steps(12, map[key]uint32{connections: 60, accepted: 75})).Incidents; got != nil {
		t.Errorf("with a valid token: %s", describe(got))
	}
}

func TestNodeThatAloneRefusesLoginsIsNamed(t *testing.T) {
	refusing := steps(1, map[key]uint32{{Kind: kindConnections}: 0, {Kind: pushdapi.RequestConnect, Reason: "signature"}: 10})[0][0]
	refusing.Node = "gw-2"
	accepting := steps(1, map[key]uint32{{Kind: kindConnections}: 60, {Kind: pushdapi.RequestConnect}: 10})[0][0]
	on := func(node string, users float64) []cohort.Row {
		return []cohort.Row{{ID: cohort.ID{Kind: cohort.Fleet}, Users: users}, {ID: cohort.ID{Kind: cohort.Node, Name: node}, Users: users}}
	}
	accepting.Cohorts.Rows = on(accepting.Node, 60)
	refusing.Victims = []victimRows{{key{Kind: pushdapi.RequestConnect, Reason: "signature"}, on("gw-2", 10)}}
	got := newReplay().run(slices.Repeat(recording{{accepting, refusing}}, 12)).Incidents
	if len(got) != 1 || !strings.Contains(got[0].Common, "100 % of them are users on gw-2") {
		t.Errorf("got %+v", got)
	}
}

// The back end keeps sending to the users who have left.
func TestUsersWhoLogOutWithinAMinuteAreNoIncident(t *testing.T) {
	r := newReplay()
	step := func(users, leaving uint32) recording {
		return steps(1, map[key]uint32{{Kind: kindConnections}: users, {Kind: kindLeave}: leaving, {Kind: kindPublished}: 60, {Kind: kindDelivered}: users})
	}
	r.run(slices.Repeat(step(60, 0), 14))
	for i := range uint32(30) {
		var leaving uint32
		if i < 12 {
			leaving = 2 // of 2.5; the others have no close frame
		}
		if got := r.run(step(60-min(30, (i+1)*5/2), leaving)).Incidents; got != nil {
			t.Fatalf("step %d: %s", i, describe(got))
		}
	}
}

// A replay buffer overflows because something else has kept its client away, which status must name as the cause.
func TestOverflowedReplayIsASymptom(t *testing.T) {
	counts := map[key]uint32{{Kind: kindConnections}: 60, {Kind: pushdapi.RequestResume, Reason: "replay"}: 20}
	got := newReplay().run(steps(12, counts)).Incidents
	if len(got) != 1 || !got[0].Symptom {
		t.Errorf("got %+v, want one incident that is a symptom", got)
	}
}
