//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

var (
	firstSeed = flag.Uint64("referee.seed", 0, "the first seed of the long sets, which run only with this flag")
	atOnce    = flag.Int("referee.parallel", 15, "how many worlds run at once; 30 overload two cores, and the clients then raise alarms")
)

const (
	flagWithin = 30 * time.Second // from the start of an incident
	watchFor   = 46 * time.Second
	tolerance  = 0.25
)

// ruling compares the instruments with the clients' records of one situation.
type ruling struct {
	flagged      bool // from flagWithin on, without a pause
	alarm        string
	users, claim int64
	delay        time.Duration // 0 if the clients cannot tell
	wait, whyAge time.Duration
}

func near(claim, truth float64) bool { return math.Abs(claim-truth) <= tolerance*truth }

func (r *ruling) usersRight() bool { return near(float64(r.claim), float64(r.users)) }
func (r *ruling) waitRight() bool  { return near(r.wait.Seconds(), r.delay.Seconds()) }
func (r *ruling) whyRight() bool   { return near(r.whyAge.Seconds(), r.delay.Seconds()) }

func (r *ruling) String() string {
	text := fmt.Sprintf("flagged %v; %d users hurt, status says %d", r.flagged, r.users, r.claim)
	if r.delay > 0 {
		text += fmt.Sprintf("; %.1f s late, top says %.1f s and why %.1f s", r.delay.Seconds(), r.wait.Seconds(), r.whyAge.Seconds())
	}
	return text + "; " + r.alarm
}

// judge runs a situation after a time in which the fleet learns its usual levels.
func judge(t *testing.T, s situation, learnFor time.Duration) *ruling {
	w := newWorld(t, s.load)
	pause(w.ctx, learnFor)
	began, r := time.Now(), &ruling{flagged: true}
	victims := s.begin(w)
	first := flagWithin
	if victims == nil { // an alarm at any time is a false one
		first = 6 * time.Second
	}
	for at := first; at <= watchFor; at += 8 * time.Second {
		pause(w.ctx, time.Until(began.Add(at)))
		r.askStatus(w)
	}
	now := time.Now()
	r.users = int64(len(w.records.between(now.Add(-25*time.Second), now, victims).hurt))
	if s.invisible {
		r.users = int64(len(victims))
	}
	if s.lossless {
		r.askDelay(w, began, victims)
	}
	return r
}

func (r *ruling) askStatus(w *world) {
	var report health.Report
	w.ask(&report, "status")
	// A node of a busy test machine reports that too, which says nothing about the situation.
	busy := []string{"stalled", "cpu_short", "loop_silent"}
	problems := slices.DeleteFunc(report.Problems, func(f health.Finding) bool { return slices.Contains(busy, f.Code) })
	r.flagged = r.flagged && len(problems) > 0
	if len(problems) > 0 {
		r.alarm = problems[0].Code + ": " + problems[0].Message
	}
	r.claim = 0
	for _, impact := range report.Impacts {
		r.claim += impact.Users
	}
}

// askDelay asks top and why about the victim who waits longest.
func (r *ruling) askDelay(w *world, since time.Time, victims []*phone) {
	now := time.Now()
	p := slices.MaxFunc(victims, func(a, b *phone) int { return int(w.records.delay(a, since, now) - w.records.delay(b, since, now)) })
	var top struct{ Rows []pushdapi.ConnRow }
	var why struct {
		AgeSeconds float64 `json:"age_seconds"`
		Seen       pushdapi.Watched
	}
	var both sync.WaitGroup
	both.Go(func() { w.ask(&why, "why", p.user, "--for", "1s", "--no-probe") })
	w.askNode(p.home, &top, "top", "--by", "wait", "--where", fmt.Sprintf("user == %q", p.user))
	r.delay = w.records.delay(p, since, time.Now())
	both.Wait()
	seconds := func(s float64) time.Duration { return time.Duration(s * 1e9) }
	if len(top.Rows) > 0 {
		r.wait = seconds(top.Rows[0].Wait.Seconds)
	}
	r.whyAge = seconds(why.AgeSeconds)
	if why.Seen.Conn.Service == nil { // up to release 0.5.0, the verdict quotes these
		r.whyAge = seconds(max(why.Seen.Queue.OldestSeconds, why.Seen.Conn.LateSeconds, why.Seen.Conn.UnackedSeconds))
	}
}

// These incidents show without usual levels, so the test need not wait for them. Chance does not move their number
// of users by a quarter. The seed 38 hurts only the ten users of the small application.
func TestInstrumentsAgreeWithTheClients(t *testing.T) {
	programs(t)
	var all []situation
	var names []string
	for _, seed := range []uint64{0, 2, 35, 38, 436} {
		s := generateIncident(seed)
		all, names = append(all, s), append(names, s.name)
	}
	inParallel(t, len(all), names, func(t *testing.T, i int) {
		if r := judge(t, all[i], 5*time.Second); !r.flagged || !r.usersRight() || r.delay > 0 && (!r.waitRight() || !r.whyRight()) {
			t.Error(r)
		}
	})
}

func needsSeed(t *testing.T) {
	programs(t)
	if *firstSeed == 0 {
		t.Skip("runs only for make referee")
	}
}

func TestScoreOfStatus(t *testing.T) {
	needsSeed(t)
	const incidents, harmless = 60, 30
	var all []situation
	var names []string
	for i := range uint64(incidents + harmless) {
		s := generateIncident(*firstSeed + i)
		if i >= incidents {
			s = generateHarmless(*firstSeed + i)
		}
		all, names = append(all, s), append(names, fmt.Sprint(*firstSeed+i))
	}
	rulings := make([]*ruling, len(all))
	inParallel(t, *atOnce, names, func(t *testing.T, i int) {
		rulings[i] = judge(t, all[i], 65*time.Second)
		t.Logf("%s: %v", all[i].name, rulings[i])
	})
	count := func(of []*ruling, is func(*ruling) bool) (n int) {
		for _, r := range of {
			if r != nil && is(r) {
				n++
			}
		}
		return n
	}
	flagged := count(rulings[:incidents], func(r *ruling) bool { return r.flagged })
	counted := count(rulings[:incidents], (*ruling).usersRight)
	alarms := count(rulings[incidents:], func(r *ruling) bool { return r.alarm != "" })
	delays := count(rulings, func(r *ruling) bool { return r.delay > 0 })
	waits := count(rulings, func(r *ruling) bool { return r.delay > 0 && r.waitRight() })
	whys := count(rulings, func(r *ruling) bool { return r.delay > 0 && r.whyRight() })
	t.Logf("score: %d of %d incidents flagged, %d with the right number of users; %d of %d harmless situations raise an alarm; of %d delays, WAIT has %d right and why %d",
		flagged, incidents, counted, alarms, harmless, delays, waits, whys)
	if flagged < 57 || counted < 54 || alarms > 1 || waits < delays || whys < delays {
		t.Error("the goals are 57 flagged, 54 with the right number, at most one alarm, and every delay")
	}
}
