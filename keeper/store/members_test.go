package store

import (
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	start := time.Unix(1000, 0)
	type member struct {
		id    string
		voter bool
		ok    time.Duration // OK for so long; < 0: does not answer
		lag   uint64
	}
	f := func(votersMax int, want string, members ...member) {
		t.Helper()
		l := look{now: start, self: "a", committed: 1000, stable: 5 * time.Second, votersMax: votersMax}
		before := map[string]Health{}
		for _, m := range members {
			s := seen{id: m.id, voter: m.voter}
			if m.ok >= 0 {
				before[m.id] = Health{Known: true, OK: true, Since: start.Add(-m.ok)}
				s.answer = &reply{ID: m.id, LeaderID: "a", Committed: 1000 - m.lag}
			}
			l.members = append(l.members, s)
		}
		if _, got := next(before, l); got != want {
			t.Errorf("promoted %q, want %q", got, want)
		}
	}
	const long = time.Minute
	leader := member{"a", true, long, 0}
	f(5, "b", leader, member{"b", false, 5 * time.Second, 0})
	f(5, "b", leader, member{"b", false, long, lagMax})
	f(5, "", leader, member{"b", false, long, lagMax + 1})
	f(5, "", leader, member{"b", false, 4 * time.Second, 0})
	f(5, "", leader, member{"b", false, -1, 0})
	f(5, "b", leader, member{"c", false, long, 0}, member{"b", false, long, 0})
	f(1, "", leader, member{"b", false, long, 0})
	// One of three voters is gone: the fourth helps. Two gone: it cannot.
	f(5, "d", leader, member{"b", true, long, 0}, member{"c", true, -1, 0}, member{"d", false, long, 0})
	f(5, "", leader, member{"b", true, -1, 0}, member{"c", true, -1, 0}, member{"d", false, long, 0})
	f(5, "b", leader, member{"b", false, long, 0})
}

func TestNextRemembers(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	l := look{self: "a", committed: 10, stable: 2 * time.Second, votersMax: 5}
	var known map[string]Health
	f := func(s int, answer *reply, wantOK bool, wantSince int, want string) {
		t.Helper()
		l.now = at(s)
		l.members = []seen{{"a", true, nil}, {"b", false, answer}}
		var got string
		known, got = next(known, l)
		if h := known["b"]; h.OK != wantOK || !h.Since.Equal(at(wantSince)) || got != want {
			t.Errorf("at %d: %+v, promoted %q", s, h, got)
		}
	}
	good := &reply{ID: "b", LeaderID: "a", Committed: 10}
	f(1, nil, false, 1, "")
	f(2, good, true, 2, "")
	f(3, good, true, 2, "")
	f(4, &reply{ID: "b", LeaderID: "c", Committed: 10}, false, 4, "")
	f(5, good, true, 5, "")
	f(6, good, true, 5, "")
	f(7, good, true, 5, "b")
	// Its log is as long as the leader's, of which it takes nothing.
	stuck := &reply{ID: "b", LeaderID: "a", LastIndex: 10, Committed: 8, Trouble: "no room"}
	f(8, stuck, true, 5, "b")
	f(9, stuck, false, 9, "")
	if why := known["b"].Reason; why != "behind; disk error: no room" {
		t.Errorf("reason %q", why)
	}
	stuck.Committed = 9 // it moves
	f(10, stuck, true, 10, "")
	l.members = nil
	if known, _ = next(known, l); len(known) != 0 {
		t.Error("a member that left is remembered")
	}
}

func TestNewLeaderWaitsWithItsVerdict(t *testing.T) {
	l := look{now: time.Unix(1, 0), self: "a", members: []seen{{"b", true, &reply{ID: "b"}}, {"c", true, nil}}}
	first, _ := next(nil, l)
	if first["b"].Known || !first["c"].Known {
		t.Errorf("the first round: %+v", first)
	}
	if second, _ := next(first, l); !second["b"].Known || second["b"].OK {
		t.Errorf("the second round: %+v", second)
	}
}
