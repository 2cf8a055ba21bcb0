package service

import (
	"fmt"
	"math"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestFirstLateAnswerIsForgiven(t *testing.T) {
	var w Wakes
	start := uint32(math.MaxUint32 - 45_000) // the clock wraps
	f := func(what string, ms uint32, want pushdapi.UserState) {
		t.Helper()
		w.Sweep(start+ms, func(uint32) {})
		expect(t, what, int(w.Overdue(1, start+ms)), int(want))
	}
	f("the first overdue answer", 0, pushdapi.UserSilent)
	w.Alive(1, true, start+40_000)
	w.Alive(1, false, start+40_010)
	f("while the client catches up", 40_500, pushdapi.UserServed)
	f("back in the pocket", 43_000, pushdapi.UserSilent)
	w.Alive(1, true, start+50_000)
	f("after a second late answer", 51_000, pushdapi.UserUnserved)
	w.Alive(1, false, start+70_000)
	f("while late answers keep coming", 95_000, pushdapi.UserUnserved)
	f("when they have stopped", 130_000, pushdapi.UserSilent)
	expect(t, "entries left", len(w.bySlot), 0)
}

func TestUserIsSilentOnlyIfAllTheirClientsAre(t *testing.T) {
	var c Census
	for conn, user := range []uint32{1, 1, 2} {
		c.Enter(0, uint64(conn), Member{User: user})
	}
	c.SetState(0, 0, pushdapi.UserSilent)
	c.SetState(0, 2, pushdapi.UserSilent)
	expect(t, "silent users", int(c.Count(0)[0].Silent), 1)
}

func TestBusyPollsCountTheirUsersOnce(t *testing.T) {
	var c Census
	for conn := range uint64(10 * sampleMax) {
		c.Enter(0, conn, Member{User: Hash(fmt.Sprint(conn % 50)), Transport: push.ProtoPoll})
		c.Pause(0, conn, 10_000)
	}
	expect(t, "users between two polls", int(c.Count(9_999)[0].Users), 50)
	expect(t, "applications after the last poll", len(c.Count(10_000)), 0)
}

func TestOnlyNamedUsersWhoAreNotRefusedCountBetweenPolls(t *testing.T) {
	var c Census
	for user := range uint32(30) {
		c.Enter(0, 1, Member{User: user, Anonymous: user >= 20, Transport: push.ProtoPoll})
		c.Pause(0, 1, 10_000)
	}
	for user := range uint32(15) {
		c.Refuse(user)
	}
	expect(t, "users", int(c.Count(0)[0].Users), 5)
}

func TestClientThatStallsRepeatedlyStaysUnserved(t *testing.T) {
	var w Wakes
	var checks, unserved int
	for now := uint32(0); now < 120_000; now += 1000 {
		if now <= 56_000 && now%14_000 == 0 { // a stall ends
			w.Alive(1, w.Overdue(1, now) == pushdapi.UserSilent, now)
		}
		w.Sweep(now, func(uint32) { checks++ })
		if w.Stalls(1, now) {
			unserved++
		}
	}
	expect(t, "seconds unserved, from the second stall on", unserved, 42+watchMS/1000)
	expect(t, "checks", checks, (56_000+watchMS-1)/recheckMS)
}

func TestPageRestartsOnlyAtAPaceThatNoPersonKeepsUp(t *testing.T) {
	f := func(everyMS uint32, logins int, want bool) {
		t.Helper()
		var r Restarts
		got := false
		for i := range uint32(logins) {
			got = r.Repeats("ann", "page", 1000+i*everyMS)
			if r.Repeats("bob", string(rune('a'+i)), 1000+i*everyMS) {
				t.Error("each page view counts as a restart")
			}
		}
		if got != want {
			t.Errorf("%d logins, one every %d ms: got %v", logins, everyMS, got)
		}
	}
	f(200, 20, true)
	f(4000, 4, true)
	f(4000, 3, false)
	f(10, 20, false) // the clients of one page load
	f(10_000, 20, false)
}
