//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

const tolerance = 0.25

// ruling compares the instruments with the clients' records of one situation.
type ruling struct {
	alarm        string // the first problem; "" for none
	users, claim int64
	delay        time.Duration // 0 if the clients cannot tell
	wait, whyAge time.Duration
}

func near(claim, truth float64) bool { return math.Abs(claim-truth) <= tolerance*truth }

func (r *ruling) usersRight() bool { return near(float64(r.claim), float64(r.users)) }
func (r *ruling) waitRight() bool  { return near(r.wait.Seconds(), r.delay.Seconds()) }
func (r *ruling) whyRight() bool   { return near(r.whyAge.Seconds(), r.delay.Seconds()) }

func (r *ruling) String() string {
	text := fmt.Sprintf("%d users hurt, status says %d", r.users, r.claim)
	if r.delay > 0 {
		text += fmt.Sprintf("; %.1f s late, top says %.1f s and why %.1f s", r.delay.Seconds(), r.wait.Seconds(), r.whyAge.Seconds())
	}
	return text + "; " + r.alarm
}

// isSideEffect reports the problems of a busy test machine, and the drift from setOn.
func isSideEffect(f health.Finding) bool {
	return slices.Contains([]string{"stalled", "cpu_short", "loop_silent", "knob_drift"}, f.Code)
}

// status omits the side effects, which must not pass for the detection of an incident.
func (w *world) status() (report health.Report) {
	w.ask(&report, "status")
	report.Problems = slices.DeleteFunc(report.Problems, isSideEffect)
	return report
}

// rule compares the instruments with the records now.
func (s *situation) rule(w *world, began time.Time, victims []*phone) *ruling {
	report, r := w.status(), &ruling{users: int64(w.records.unserved(victims))}
	if len(report.Problems) > 0 {
		r.alarm = report.Problems[0].Code + ": " + report.Problems[0].Message
	}
	r.claim = claimOf(&report)
	webSockets := slices.DeleteFunc(w.records.present(victims), func(p *phone) bool { return p.transport != "ws" })
	if s.invisible {
		r.users = 0
		for _, p := range webSockets {
			if since := p.unackedSince.Load(); since != nil && time.Since(*since) > 10*time.Second {
				r.users++
			}
		}
	}
	if s.lossless && s.way != "in bursts" {
		r.askDelay(w, began, webSockets)
	}
	return r
}

// claimOf returns the number of users that status calls affected.
func claimOf(report *health.Report) int64 {
	var ofFleet, ofApps int64
	for _, impact := range report.Impacts {
		if impact.App == "" { // these users belong to the applications too
			ofFleet = impact.Users
		} else {
			ofApps += impact.Users
		}
	}
	return max(ofFleet, ofApps)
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

// These incidents need almost no past. The long sets also judge how soon an incident is flagged.
func TestInstrumentsAgreeWithTheClients(t *testing.T) {
	programs(t)
	all := map[string]situation{
		"cannot log in":                 newIncident(1, "one client version", "cannot log in"),
		"chat: about":                   newIncident(2, "one application", "cannot subscribe"),
		"over 1 s late":                 newIncident(3, "everyone", "get group messages late"),
		"in 127.10.0.0/16 have stopped": newIncident(4, "one carrier", "are cut off"),
		"a proxy buffers":               newIncident(5, "event streams", "are behind a buffering proxy"),
	}
	names := slices.Sorted(maps.Keys(all))
	inParallel(t, len(all), names, func(t *testing.T, i int) {
		s := all[names[i]]
		w := newWorld(t, s.load)
		w.fleet[0].Eventually("the clients are connected", func() bool { return len(w.records.present(w.phones)) > 9*w.users/10 })
		began := time.Now()
		victims := s.begin(w.ctx, w)
		for pause(w.ctx, 4*time.Second) {
			r := s.rule(w, began, victims)
			if strings.Contains(r.alarm, names[i]) && r.usersRight() && r.waitRight() && r.whyRight() {
				return
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("%v: %v", &s, r)
			}
		}
	})
}
