package impact

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
)

// Two users a step arrive at gw-1 with an expired token. They log in at gw-2 unless the token service is down.
func TestExpiredTokensCountOnlyIfTheirUsersStayOut(t *testing.T) {
	r, user := newReplay(), uint32(0)
	run := func(steps int, renewed bool) (got *pushdapi.Impact) {
		for range steps {
			var refusals, logins []lockout.Attempt
			for range 2 {
				user++
				refusals = append(refusals, lockout.Attempt{User: user, Source: user, Kind: pushdapi.RequestConnect, Reason: "expired"})
				if renewed {
					logins = append(logins, lockout.Attempt{User: user})
				}
			}
			first, second := nodeWith("gw-1", 300, 300).with(key{Kind: pushdapi.RequestConnect, Reason: "expired"}, 2, 12), nodeWith("gw-2", 0, 0)
			first.Attempts = lockout.Report{"": {All: refusals}}
			second.Attempts = lockout.Report{"": {All: logins}}
			got = r.expect(t, 1, "", first, second)
		}
		return got
	}
	if got := run(40, true); got.Incidents != nil || got.LockedOut != 0 {
		t.Fatalf("got %+v", got)
	}
	run(6, false)
	r.restart(t)
	if got := run(6, false); got.LockedOut != 20 || !strings.Contains(describe(got.Incidents), `about 20 of 300 users cannot log in: connects are refused with the reason "expired"`) {
		t.Fatalf("got %+v", got)
	}
	if got := run(40, true); got.Incidents != nil || got.LockedOut != 0 {
		t.Errorf("after the repair: %+v", got)
	}
}

func TestIncidentLastsWhileItsUsersAreListed(t *testing.T) {
	r, quiet := newReplay(), nodeWith("gw-1", 180, 180)
	quiet.Attempts = lockout.Report{}
	var refusals []lockout.Attempt
	for user := range uint32(20) {
		refusals = append(refusals, lockout.Attempt{User: user + 1, Kind: pushdapi.RequestConnect, Reason: "signature"})
	}
	refusing := quiet.with(key{Kind: pushdapi.RequestConnect, Reason: "signature"}, 20, 20)
	refusing.Attempts = lockout.Report{"": {All: refusals}}
	r.expect(t, 30, none, nodeWith("gw-1", 200, 200))
	r.expect(t, 6, "about 20 of 200 users cannot log in", refusing)
	r.expect(t, 30, "nothing shows a recovery", quiet)
	r.expect(t, 6, none, quiet)
}

// 40 of 400 users are refused, while 70 others leave of their own accord.
func TestIncidentEndsWhenItsOwnUsersAreBack(t *testing.T) {
	signature := key{Kind: pushdapi.RequestConnect, Reason: "signature"}
	traffic := func(users uint32, attempts []lockout.Attempt) node {
		n := nodeWith("gw-1", users, users).with(key{Kind: pushdapi.RequestConnect}, 5, 0).with(key{Kind: kindPublished}, 100, 0)
		n.Attempts = lockout.Report{"": {All: attempts}}
		return n
	}
	var refusals, logins []lockout.Attempt
	for user := range uint32(40) {
		refusals = append(refusals, lockout.Attempt{User: user + 1, Kind: signature.Kind, Reason: signature.Reason})
		logins = append(logins, lockout.Attempt{User: user + 1})
	}
	f := func(refusals []lockout.Attempt, after node, want string) {
		t.Helper()
		r := newReplay()
		r.expect(t, 30, none, traffic(400, nil))
		r.expect(t, 9, "about 40 of .* users cannot log in", traffic(330, refusals).with(signature, 40, 40))
		r.restart(t)
		r.expect(t, 60, want, after)
	}
	const stillOpen = "70 of the usual 400 users are missing"
	f(refusals, traffic(330, logins), none)
	f(refusals, traffic(330, nil), stillOpen) // they have given up
	f(nil, traffic(330, logins), stillOpen)   // their requests have named no user
	rolledBack := traffic(330, nil)
	rolledBack.Attempts = nil
	f(refusals, rolledBack, stillOpen)
}

func TestLoginsThatStop(t *testing.T) {
	traffic := func(users, logins, published uint32) node {
		return nodeWith("gw-1", users, users).with(key{Kind: kindLogin}, logins, 0).with(key{Kind: kindPublished}, published, 0)
	}
	f := func(logins, leaving, published uint32, want string) *replay {
		t.Helper()
		r := newReplay()
		r.expect(t, 30, none, traffic(600, logins, 100))
		for step := range uint32(8) {
			pattern := want
			if step < quietSteps-1 {
				pattern = none
			}
			r.expect(t, 1, pattern, traffic(600-(step+1)*leaving, 0, published))
		}
		return r
	}
	f(10, 0, 100, none)  // a crowd has arrived
	f(10, 60, 100, none) // an event ends
	f(10, 10, 0, none)   // the site has closed
	f(1, 1, 100, none)   // chance
	r := f(10, 10, 100, `^warning traffic_stopped: logins have stopped`)
	r.restart(t)
	r.expect(t, 720, `^critical traffic_stopped: .* about 420 of the usual 600 users`, traffic(180, 0, 100))
	r.expect(t, 1, none, traffic(200, 20, 100))
}

// The few users who stay after an event log in so seldom that a minute without a login is no evidence.
func TestLoginsPauseAfterACrowdHasLeft(t *testing.T) {
	traffic := func(users, logins uint32) node {
		return nodeWith("gw-1", users, users).with(key{Kind: kindLogin}, logins, 0).with(key{Kind: kindPublished}, 100, 0)
	}
	r := newReplay()
	r.expect(t, 30, none, traffic(300, 2))
	r.expect(t, 1, none, traffic(70, 2))
	for step := range uint32(windowSteps) {
		r.expect(t, 1, none, traffic(69-step, 0))
	}
}

func TestFleetWithoutATestLoginIsUnwatched(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 60, 60).with(key{Kind: pushdapi.RequestTest, Part: pushdapi.TestRoute}, 1, 0)
	if !r.expect(t, windowSteps, none, base).Unwatched {
		t.Error("a test message between nodes counts as a test login")
	}
	if r.expect(t, 1, none, base.with(key{Kind: pushdapi.RequestTest, Part: "https://cdn.example/push/connect"}, 1, 0)).Unwatched {
		t.Error("the test login does not count")
	}
}

func TestLatestTestLoginIsReported(t *testing.T) {
	const url = "https://cdn.example"
	r, base := newReplay(), nodeWith("gw-1", 60, 60)
	for _, reason := range []string{"", "login", ""} {
		got := r.expect(t, 1, none, base.with(key{Kind: pushdapi.RequestTest, Part: url, Reason: reason}, 1, 0)).TestLogins
		if len(got) != 1 || got[url] != (reason == "") {
			t.Errorf("after a test with the reason %q: got %v", reason, got)
		}
	}
	if got := r.expect(t, windowSteps, none, base).TestLogins; got != nil {
		t.Errorf("a minute after the last test: got %v", got)
	}
}

func TestOversizedLoginsBehindAProxy(t *testing.T) {
	f := func(connected, attempts, knownAddresses uint32, want string) {
		t.Helper()
		r, oversized := newReplay(), key{Kind: pushdapi.RequestInvalid, Reason: "head_too_large"}
		r.expect(t, 30, none, nodeWith("gw-1", 600, 600))
		r.expect(t, 8, want, nodeWith("gw-1", connected, connected).with(oversized, attempts, knownAddresses))
	}
	f(400, 100, 4, `^critical requests_invalid: about (19\d|200) of`)
	f(600, 100, 4, none) // a scanner behind the proxy
	f(400, 100, 0, none) // a scanner at the end of an event
	f(400, 5, 1, none)   // one looping client at the end of an event
}

func TestFailingTestLoginCountsOnceItHasPassedForAWhile(t *testing.T) {
	traffic := func(logins uint32, reason string) node {
		return nodeWith("gw-1", 60, 60).with(key{Kind: kindLogin}, logins, 0).with(key{Kind: pushdapi.RequestTest, Part: "https://cdn.example", Reason: reason}, 1, 0)
	}
	r := newReplay()
	r.expect(t, passesMin-1, none, traffic(5, ""))
	if got := describe(r.expect(t, 20, none, traffic(5, "login")).Notices); !strings.Contains(got, "not watched") {
		t.Errorf("got the notices %q", got)
	}
	r.expect(t, 20, none, traffic(5, ""))
	r.expect(t, 5, `^critical tests_failing`, traffic(5, "login")) // although users log in elsewhere
	r.expect(t, 100, `^critical tests_failing`, traffic(5, "login"))
	r.expect(t, 15, none, traffic(5, ""))
}

// Users have reopened tabs for a while. Then half of them leave within 10 s, and nobody arrives.
func TestUsersWhoCloseTheirConnectionsAreNotMissing(t *testing.T) {
	traffic := func(users, logins, closes uint32) node {
		return nodeWith("gw-1", users, users).with(key{Kind: kindLogin}, logins, 0).with(key{Kind: kindLeave}, closes, 0).with(key{Kind: kindPublished}, 80, 0)
	}
	f := func(closes uint32, want string) *pushdapi.Impact {
		t.Helper()
		r := newReplay()
		r.expect(t, 20, none, traffic(30, 5, 3))
		r.expect(t, 1, none, traffic(23, 0, closes))
		r.expect(t, 1, none, traffic(15, 0, closes))
		return r.expect(t, 4, want, traffic(15, 0, 0))
	}
	if got := f(5, none); got.LockedOut != 0 || !strings.Contains(describe(got.Notices), "logins fell from 1/s") {
		t.Errorf("got %+v", got)
	}
	f(0, `^critical traffic_stopped: logins have stopped`)
}

func TestAdviceNamesTheTestedURL(t *testing.T) {
	s := State{Round: 1, TestLogins: map[string]bool{"a.example": true, "https://b.example/connect": false},
		Open: []entry{{Incident: pushdapi.Incident{Next: checkURL}}}, Notices: []pushdapi.Incident{{Evidence: "look with " + checkURL}}}
	const want = "pushctl check https://b.example/connect"
	if got := s.Impact(); got.Incidents[0].Next != want || got.Notices[0].Evidence != "look with "+want {
		t.Errorf("got %+v", got)
	}
	if s.TestLogins = nil; s.Impact().Notices[0].Evidence != "look with "+checkURL {
		t.Errorf("without a test login: got %+v", s.Impact())
	}
}

func TestUsualUsersOutlastARestartOfAYoungFleet(t *testing.T) {
	r := newReplay()
	r.expect(t, 3, none, nodeWith("gw-1", 30, 30))
	r.restart(t)
	if got := r.expect(t, 2, none, nodeWith("gw-1", 9, 9)); got.UsualUsers != 29 || len(got.Activity) != 2 {
		t.Errorf("got %+v", got)
	}
	if got := r.expect(t, 200, none, nodeWith("gw-1", 9, 9)); got.UsualUsers != 9 {
		t.Errorf("much later: got %d usual users", got.UsualUsers)
	}
}
