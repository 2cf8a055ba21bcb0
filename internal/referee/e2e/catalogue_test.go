//go:build e2e && long

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	random "math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

var onlyScenario = flag.String("referee.scenario", "", "the scenario that this process runs in its own network; set by the catalogue")

// trait is a property of a scenario, or of its shape.
type trait int

const (
	sudden trait = 1 << iota
	slow
	direct
	proxied
	sticky
	roaming // a client may return to any node

	storing    // half of the users' messages are stored
	replicated // on three replicas
	hooked     // the nodes send webhooks
	tight      // each proxy has room for 1.4 times its clients, who may use any proxy
	keyURL     // the nodes also fetch keys from the back end
	aftermath  // the watch begins when the scenario's function has returned
	reporting  // the clients report their failures through the back end
	young      // the scenario begins when the fleet is 20 s old

	unrecorded // the clients' records need not show the harm, so the time counts from the start
	noticed    // the nodes have no evidence, so a notice is enough
	starving   // a node that lacks CPU time is the incident, and no side effect of the test
	nodesDown  // harmless for the users, but status rightly reports the nodes
)

// scenario is one named situation of the catalogue.
type scenario struct {
	name   string
	traits trait // the seed chooses among the first three pairs, unless they are given
	begin  func(*site)
	equip  func(*site, *phone) // may be nil
}

// shape is what a seed makes of a scenario.
type shape struct {
	traits  trait
	share   float64 // of the users, if the scenario does not name its victims
	subnets int     // in each of the clients' networks
}

func (s shape) has(t trait) bool { return s.traits&t != 0 }

func (s shape) String() string {
	return fmt.Sprintf("slow %v, proxied %v, roaming %v, %.0f %%, %d subnets", s.has(slow), s.has(proxied), s.has(roaming), 100*s.share, s.subnets)
}

func (sc *scenario) shape(seed uint64) shape {
	r := random.New(random.NewPCG(seed, 2))
	s := shape{traits: sc.traits, share: 0.05 + 0.45*r.Float64(), subnets: 1 << r.IntN(9)}
	for _, pair := range [][]trait{{sudden, slow}, {direct, proxied}, {sticky, roaming}} {
		if choice := pair[r.IntN(2)]; !s.has(pair[0] | pair[1]) {
			s.traits |= choice
		}
	}
	return s
}

// result is how the instruments have followed a scenario.
type result struct {
	Right        bool
	Mild         bool // the incident has not hurt 5 % of an application's users, so it is not scored
	Users, Claim int64
	Course       string // for each sample, X for an alarm and . for none
	Alarm        string
	Before       string // an alarm before the scenario began
	Shape        string
	Status       string // the last screen, if the result or the count is wrong
}

const resultPrefix = "result: "

// TestScoreOfTheCatalogue runs every scenario in a process of its own. Those in testdata/right.txt must stay right.
func TestScoreOfTheCatalogue(t *testing.T) {
	programs(t)
	incidents := incidentScenarios()
	all := slices.Concat(incidents, harmlessScenarios())
	var names []string
	for i, sc := range all {
		names = append(names, sc.name)
		if sc.name == *onlyScenario {
			text, _ := json.Marshal(play(t, &sc, i < len(incidents))) // these types always encode
			fmt.Printf("%s%s\n", resultPrefix, text)
			return
		}
	}
	remembered, err := os.ReadFile("testdata/right.txt")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var flagged, counted, quiet []bool
	inParallel(t, max(1, *atOnce/2), names, func(t *testing.T, i int) {
		r := playApart(t, names[i])
		t.Logf("%s: %+v", names[i], r)
		if !r.Right && !r.Mild && slices.Contains(strings.Fields(string(remembered)), names[i]) {
			t.Error("this scenario was right before")
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case i >= len(incidents):
			quiet = append(quiet, r.Right)
		case !r.Mild:
			flagged = append(flagged, r.Right)
		}
		if r.Right && r.Users > 0 {
			counted = append(counted, near(float64(r.Claim), float64(r.Users)))
		}
	})
	count := func(what string, results []bool, floor, goal float64) {
		of := len(results)
		score(t, what, len(slices.DeleteFunc(results, func(right bool) bool { return !right })), of, floor, goal)
	}
	count("harmless scenarios raise no alarm", quiet, 1, 1)
	count("incidents are flagged within 45 s and from then on", flagged, 0.8, 0.9)
	count("of those have the right number of users", counted, 0.5, 0.8)
}

func playApart(t *testing.T, name string) (r result) {
	for _, program := range []string{"haproxy", "nft", "prometheus"} {
		if _, err := exec.LookPath(program); err != nil || os.Geteuid() != 0 {
			t.Skip("needs root and " + program)
		}
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestScoreOfTheCatalogue$", "-test.timeout=10m", "-referee.scenario="+name,
		fmt.Sprint("-referee.seed=", *firstSeed), "-referee.rules="+*alertRules)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	_, text, _ := strings.Cut(string(out), resultPrefix)
	if err != nil || json.NewDecoder(strings.NewReader(text)).Decode(&r) != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return r
}

func play(t *testing.T, sc *scenario, isIncident bool) (r result) {
	s := newSite(t, sc, *firstSeed+uint64(crc32.ChecksumIEEE([]byte(sc.name))))
	r.Shape = s.shape.String()
	pause(s.ctx, map[bool]time.Duration{false: 70 * time.Second, true: 20 * time.Second}[s.has(young)])
	r.Before, _ = s.alarm()
	if isIncident {
		go sc.begin(s) // until the test ends
		s.followIncident(&r)
		if !r.Right || r.Users > 0 && !near(float64(r.Claim), float64(r.Users)) {
			screen, _ := s.ctl("status")
			r.Status = "\n" + string(screen)
		}
		return r
	}
	if s.has(aftermath) {
		sc.begin(s)
	}
	alerts, began := s.startPrometheus(), time.Now()
	if !s.has(aftermath) {
		go sc.begin(s)
	}
	for time.Since(began) < 90*time.Second && pause(s.ctx, 5*time.Second) {
		r.note(s.alarm())
	}
	if !s.has(nodesDown) {
		r.Alarm += strings.Join(alerts.fired("page", began), " ")
	}
	r.Right = r.Alarm+r.Before == ""
	return r
}

func (r *result) note(alarm string, claim int64) {
	r.Claim = claim
	if alarm == "" {
		r.Course += "."
		return
	}
	r.Course += "X"
	r.Alarm = fmt.Sprintf("%.230s", alarm)
}

// followIncident waits until users are hurt, and then expects an alarm from flagWithin until their silent connections
// have been closed.
func (s *site) followIncident(r *result) {
	const watchedFor = 85 * time.Second
	for began := time.Now(); !s.has(unrecorded) && !s.hurtsMany(); pause(s.ctx, time.Second) {
		if time.Since(began) > watchedFor {
			r.Mild = true
			r.note(s.alarm())
			return
		}
	}
	hurt := time.Now()
	r.Right = r.Before == ""
	for at := flagWithin; at <= watchedFor; at += 10 * time.Second {
		pause(s.ctx, time.Until(hurt.Add(at)))
		r.note(s.alarm())
	}
	r.Right = r.Right && (!strings.Contains(r.Course, ".") || s.has(noticed) && r.Alarm != "")
	if !s.has(unrecorded | noticed) {
		r.Users = int64(s.records.unserved(s.phones))
	}
	r.Mild = !s.has(unrecorded) && !s.hurtsMany() // it has ended by itself
}

// hurtsMany reports whether 5 % of an application's present users are hurt. Poor links alone hurt a few.
func (s *site) hurtsMany() bool {
	return slices.ContainsFunc([]string{"shop", "chat"}, func(app string) bool {
		users := slices.DeleteFunc(s.records.present(s.phones), func(p *phone) bool { return p.app != app || p.poorLink })
		return float64(s.records.unserved(users)) >= max(5, harmMin*float64(len(users)))
	})
}

// alarm returns the first problem of pushctl status, or "", and the number of users that it calls affected.
func (s *site) alarm() (text string, users int64) {
	var report health.Report
	s.ask(&report, "status")
	for _, f := range report.Problems {
		if (!isSideEffect(f) || s.has(starving)) && (f.Effect || !s.has(nodesDown)) {
			return f.Code + ": " + f.Message, claimOf(&report)
		}
	}
	if s.has(noticed) && len(report.Notices) > 0 {
		return "notice: " + report.Notices[0].Message, 0
	}
	return "", 0
}
